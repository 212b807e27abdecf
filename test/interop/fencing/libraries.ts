// Runs the snippets of the section "Your library" against PostgreSQL, whose table requires a fence.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { delimiter, join } from "node:path";
import { postgresFenceSql } from "../../../src/client/guards/index.cts";
import { findOrInstall, pgbouncer, postgres } from "../../support/debian.ts";
import { Missing } from "../../support/needs.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { patienceMs, slowly, until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { children, root, run } from "../../support/run.ts";
import { type Server, startPgBouncer, startPostgres } from "../../support/servers.ts";
import { goLibraries } from "./go.ts";
import { javaLibraries } from "./java.ts";
import { pythonLibraries } from "./python.ts";
import { type Environment, type Library, outputOf, project, query, snippetsOf, urlOf } from "./snippets.ts";
import { typescriptLibraries } from "./typescript.ts";

const psql: Library = {
  name: "psql",
  isUsual: true,
  build: async (snippet) => {
    const main = `for step; do
      LOCK_NAME=report:7 LOCK_TOKEN=\${step%:*} sh "\${0%/*}/save.sh" 7 "\${step#*:}"
      case $? in 0) echo true ;; 10) echo false ;; *) echo failed ;; esac
    done`;
    return ["sh", join(project({ "save.sh": snippet, "main.sh": main }), "main.sh")];
  },
};

const libraries = [...typescriptLibraries, ...pythonLibraries, ...goLibraries, ...javaLibraries, psql];

/**
 * `writes` lists every committed body. An update to "paused" waits for a row in `gate`, and shortens the page's idle
 * timeout if its transaction has set it. All other transactions keep their 10 s, which a slow machine needs.
 */
const schema = `CREATE TABLE reports (id bigint PRIMARY KEY, body text CONSTRAINT unrelated_rule CHECK (body <> 'bad'));
  INSERT INTO reports VALUES (7, '');
  CREATE TRIGGER require_fence BEFORE INSERT OR UPDATE OR DELETE ON reports
    EXECUTE FUNCTION require_fence();
  CREATE TABLE writes (place serial, body text);
  CREATE FUNCTION note_write() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN INSERT INTO writes (body) VALUES (NEW.body); RETURN NULL; END';
  CREATE TRIGGER note_write AFTER UPDATE ON reports FOR EACH ROW EXECUTE FUNCTION note_write();
  CREATE TABLE gate ();
  CREATE FUNCTION wait_at_gate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    WHILE NOT EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.02); END LOOP;
    IF current_setting('idle_in_transaction_session_timeout') = '10s' THEN
      SET LOCAL idle_in_transaction_session_timeout = '100ms';
    END IF;
    RETURN NULL;
  END $$;
  CREATE TRIGGER wait_at_gate AFTER UPDATE ON reports FOR EACH ROW WHEN (NEW.body = 'paused')
    EXECUTE FUNCTION wait_at_gate()`;

const write = (token: number, body: string): string =>
  `BEGIN; CALL lockmgr_fence('report:7', ${token}); UPDATE reports SET body = '${body}'; COMMIT`;

const stored = (env: Environment): Promise<string> =>
  query(env, "SELECT resource, token, (SELECT string_agg(body, ' ' ORDER BY place) FROM writes) FROM lock_fences");

export async function runLibraries(report: Report, word: string): Promise<void> {
  const snippets = snippetsOf("Your library", "####");
  await report.rule("fencing: every library of the page has a test", () =>
    assert.deepEqual([...snippets.keys()].sort(), libraries.map(({ name }) => name).sort()),
  );
  const chosen = libraries.filter(({ name, isUsual }) =>
    word === "" ? isUsual : word === "all" || name.includes(word),
  );
  if (chosen.length === 0) return;
  const { folder, reason } = await findOrInstall(postgres);
  if (folder === null) return report.skip("fencing: the snippets work with PostgreSQL", reason);
  const found = await findOrInstall(pgbouncer);
  const server = await startPostgres(folder);
  let bouncer: Server | null = null;
  try {
    if (found.folder !== null) bouncer = await startPgBouncer(found.folder, server);
    const env = { ...server.env, PATH: [folder, process.env.PATH].join(delimiter) };
    for (const sql of [postgresFenceSql, schema]) await query(env, sql);
    for (const library of chosen) {
      const snippet = snippets.get(library.name) ?? "";
      const built = library.build(snippet);
      const rule = `fencing: ${library.name} writes with a valid token, and tells a stale one from other errors`;
      await report.rule(rule, async () => checkSteps(library, await built, env));
      await report.rule(
        `fencing: ${library.name}, paused in its transaction, blocks no successor and recovers`,
        async () => checkPause(await built, env),
      );
      if (library.loadsEarly) {
        await report.rule(`fencing: ${library.name} does not rely on an object from before the lock`, async () =>
          checkEarlyLoad(await built, env),
        );
      }
      if (library.isUsual) {
        await report.rule(`${rule}, through PgBouncer`, async () => {
          if (bouncer === null) throw new Missing("pgbouncer");
          await checkSteps(library, await built, { ...env, ...bouncer.env, PGBOUNCER: "1" });
        });
      }
      if (library === psql)
        await report.rule("fencing: psql is fenced under lockmgr run", () => checkRun(snippet, env));
    }
  } finally {
    await bouncer?.stop();
    await server.stop();
  }
}

async function checkSteps(library: Library, [program = "", ...args]: readonly string[], env: Environment) {
  const usual = 1_798_000_000_000n;
  // A token of the TypeScript SDK is a number. Elsewhere, a conversion to a float would confuse these two tokens.
  const large = typescriptLibraries.includes(library) ? 2n ** 53n - 1n : 2n ** 53n + 1n;
  const steps = [
    [34n, "small", "true"],
    [usual, "valid", "true"],
    [usual, "equal", "true"],
    [usual - 1n, "stale", "false"],
    [usual + 1n, "bad", "failed"],
    // The failed transaction has not raised the fence, and its connection still works.
    [usual, "again", "true"],
    [large, "large", "true"],
    [large - 1n, "stale", "false"],
  ] as const;
  await query(env, "TRUNCATE lock_fences, writes");
  const { code, stdout, output } = await run(program, [...args, ...steps.map(([token, body]) => `${token}:${body}`)], {
    env: { ...env, DATABASE_URL: urlOf(env) },
  });
  assert.equal(code, 0, output);
  assert.equal(stdout, steps.map(([, , result]) => `${result}\n`).join(""), output);
  assert.match(output, /unrelated_rule/);
  assert.equal(await stored(env), `report:7|${large}|small valid equal again large`);
}

/** The program is stopped during its update, so its transaction idles before the commit. */
async function checkPause([program = "", ...args]: readonly string[], env: Environment): Promise<void> {
  await query(env, "TRUNCATE lock_fences, writes, gate");
  // The signals go to a process group, because psql is the child of a shell.
  const holder = spawn(program, [...args, "1:paused", "3:again"], {
    env: { ...process.env, ...env, DATABASE_URL: urlOf(env) },
    detached: true,
  });
  children.add(holder);
  let [stdout, stderr, hasEnded] = ["", "", false];
  holder.stdout.setEncoding("utf8").on("data", (text) => (stdout += text));
  holder.stderr.setEncoding("utf8").on("data", (text) => (stderr += text));
  const ended = once(holder, "close").finally(() => (hasEnded = true));
  const signal = (name: NodeJS.Signals) => holder.exitCode === null && process.kill(-Number(holder.pid), name);
  const openGate = () => query(env, "INSERT INTO gate DEFAULT VALUES");
  try {
    const atGate = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    await until("the holder updates", async () => hasEnded || (await query(env, atGate)) === "1", slowly);
    assert.ok(!hasEnded, stdout + stderr);
    signal("SIGSTOP");
    await openGate();
    await query(env, `SET lock_timeout = ${patienceMs}; ${write(2, "next")}`);
    signal("SIGCONT");
    await until("the holder has ended", () => hasEnded);
  } finally {
    if (!hasEnded) signal("SIGKILL");
    await Promise.all([ended, openGate()]);
    children.delete(holder);
  }
  assert.deepEqual([holder.exitCode, stdout], [0, "failed\ntrue\n"], stdout + stderr);
  assert.equal(await stored(env), "report:7|3|next again");
}

/** The program saves the body that it has loaded. An ORM that trusts its stale object sees no change, and skips that. */
async function checkEarlyLoad(command: readonly string[], env: Environment): Promise<void> {
  await query(env, "TRUNCATE lock_fences, writes");
  await query(env, write(1, "loaded"));
  const PREVIOUS_HOLDER = `psql --no-psqlrc --quiet -c "${write(2, "changed")}"`;
  const options = { env: { ...env, DATABASE_URL: urlOf(env), PREVIOUS_HOLDER } };
  assert.equal(await outputOf([...command, "3:loaded"], options), "true\n");
  assert.equal(await stored(env), "report:7|3|loaded changed loaded");
}

const checkRun = (snippet: string, env: Environment): Promise<void> =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const options = { cwd: project({ "save.sh": snippet }), env: { ...env, LOCKMGR_ENDPOINTS: at(sites, 0).grpc } };
    const command = [join(root, "dist/src/cli/main.js"), "run", "report:7", "--", "sh", "save.sh", "7"];
    await query(env, "TRUNCATE lock_fences, writes");
    await outputOf([process.execPath, ...command, "it's valid"], options);
    await query(env, `UPDATE lock_fences SET token = ${2 ** 53}`);
    const { code, output } = await run(process.execPath, [...command, "stale"], options);
    assert.equal(code, 10, output);
    assert.equal(await stored(env), `report:7|${2 ** 53}|it's valid`);
  });
