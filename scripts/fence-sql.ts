// Writes sql/lockmgr-fence.sql into each client as a constant. With --check, it fails if one of them is out of date.

import { readFileSync, writeFileSync } from "node:fs";

const fileOf = (path: string) => new URL(`../${path}`, import.meta.url);
const sql = readFileSync(fileOf("sql/lockmgr-fence.sql"), "utf8");
if (/[\\`]|"""|\$\{/.test(sql)) throw new Error('sql/lockmgr-fence.sql must not contain \\, `, """ or ${');

const notice = "Code generated from sql/lockmgr-fence.sql. DO NOT EDIT.";
const summary = "hat `lockmgr fence-sql` prints: one statement for a migration.";
const contents =
  "It creates the table of the fences, the procedure lockmgr_fence and the trigger function require_fence.";

const sources = {
  "src/client/guards/fence-sql.generated.cts": `// ${notice}

/**
 * W${summary}
 * ${contents}
 */
export const postgresFenceSql: string = \`${sql}\`;
`,
  "clients/python/src/lockmgr/_fence_sql.py": `# ${notice}

POSTGRES_FENCE_SQL: str = """\\
${sql}"""
"""W${summary}

${contents}
"""
`,
  "clients/go/guards/fence_sql.go": `// ${notice}

package guards

// PostgresFenceSQL is w${summary}
// ${contents}
const PostgresFenceSQL = \`${sql}\`
`,
  "clients/java/client/src/main/java/lockmgr/FenceSql.java": `// ${notice}

package lockmgr;

/** The text of {@link PostgresFence#SQL}. */
final class FenceSql {
  static final String TEXT =
      """
${sql.replace(/^(?=.)/gm, "      ")}      """;

  private FenceSql() {}
}
`,
};

for (const [path, source] of Object.entries(sources)) {
  if (!process.argv.includes("--check")) writeFileSync(fileOf(path), source);
  else if (readFileSync(fileOf(path), "utf8") !== source) throw new Error(`${path} is out of date`);
}
