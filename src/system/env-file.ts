// Reads lockmgr.env, the file of variables in the folder of a node or of a profile. The parsers of Node.js and dotenv
// skip lines that they do not understand, and a skipped ACCESS_FILE would go unnoticed. This one reports them, without
// their text, which may be a secret.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { meaningOf } from "./paths.ts";
import { linesNotInUtf8, textFrom } from "./text-files.ts";

export interface EnvFile {
  /** Paths are absolute. */
  readonly values: Readonly<Record<string, string>>;
  readonly problems: readonly string[];
}

interface Rules {
  readonly env: NodeJS.ProcessEnv;
  readonly isPath: (name: string) => boolean;
  readonly problemOf: (name: string, value: string) => string | null;
}

/** As in a shell and in systemd, the last line with a name counts. */
export function readEnvFile(folder: string, { env, isPath, problemOf }: Rules): EnvFile {
  const file = resolve(folder, "lockmgr.env");
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return { values: {}, problems: [`cannot read ${file} (${code}); name the folder that contains lockmgr.env`] };
  }
  const notInUtf8 = linesNotInUtf8(bytes);
  const lines = textFrom(bytes).split(/\r*\n|\r/);
  const values: Record<string, string> = {};
  const problems = new Map<string | number, string>();
  for (const [index, line] of lines.entries()) {
    if (/^\s*([#;]|$)/.test(line)) continue;
    const place = `${file}, line ${index + 1}`;
    const [, name, written = ""] = /^\s*(?:export\s+)?([A-Za-z_]\w*)\s*=(.*)$/.exec(line) ?? [];
    const value = valueIn(written);
    if (line.includes("\0") || (notInUtf8.length > 0 && value?.includes("\ufffd")))
      problems.set(index, `${place}: not UTF-8; save the file in that encoding`);
    else if (name === undefined) problems.set(index, `${place}: expected NAME=value, or a comment that begins with #`);
    else if (value === null) problems.set(index, `${place}: ${name}: write the value and its quotes on one line`);
    else {
      const meant = isPath(name) ? meaningOf(value, env) : { text: value };
      const problem = "problem" in meant ? meant.problem : problemOf(name, meant.text);
      if (problem === null) problems.delete(name);
      else problems.set(name, `${place}: ${name}: ${problem}`);
      if ("text" in meant) values[name] = isPath(name) && meant.text ? resolve(folder, meant.text) : meant.text;
    }
  }
  if (problems.size === 0 && Object.keys(values).length === 0) problems.set(0, `${file} contains no settings`);
  return { values, problems: [...problems.values()] };
}

/** Without quotes and comment. Null if a quote does not end the value, or if the value continues in the next line. */
function valueIn(written: string): string | null {
  const inQuotes = /^\s*(?:"([^"]*)"|'([^']*)'|\u201c(.*?)\u201d|\u2018(.*?)\u2019)\s*(?:\s#.*)?$/.exec(written);
  if (inQuotes !== null) return inQuotes.slice(1).join("").trim();
  const bare = written.replace(/\s#.*/, "").trim();
  return /^["'\u201c\u2018]|\\$/.test(bare) ? null : bare;
}
