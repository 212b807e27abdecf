// The rules for the programs of recipes that get signals while they hold a lock.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { connect } from "../../../src/client/index.ts";
import { until } from "../../support/patience.ts";
import { children } from "../../support/run.ts";
import { patient } from "../clients/scenario.ts";
import type { Environment, Postgres } from "./packages.ts";

export function start([program = "", ...args]: readonly string[], env: Environment) {
  const child = spawn(program, args, { env: { ...process.env, ...env } });
  let [output, errors, hasEnded] = ["", "", false];
  child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
  child.stderr.setEncoding("utf8").on("data", (text) => (errors += text));
  child.stdin.on("error", ({ message }) => (errors += message));
  const kill = () => child.kill("SIGKILL");
  children.add(child);
  child.once("close", () => {
    hasEnded = true;
    children.delete(child);
  });
  return {
    child,
    kill,
    output: () => output,
    prints: async (text: string) => {
      await until(`the program prints "${text}"`, () => hasEnded || output.includes(text));
      ok(output.includes(text), output + errors);
    },
    succeeds: async () => {
      await until("the program has ended", () => hasEnded);
      equal(child.exitCode, 0, output + errors);
      return output;
    },
  };
}

/** The commands start programs of examples/fenced-write. */
export async function checkPausedHolder(
  commands: Readonly<Record<"paused" | "next", readonly string[]>>,
  database: Postgres,
  env: Environment,
): Promise<void> {
  const name = randomUUID();
  const paused = start([...commands.paused, name], env);
  try {
    await paused.prints("type the note");
    paused.child.kill("SIGSTOP");
    const next = start([...commands.next, name], env);
    next.child.stdin.end("new\n");
    const output = await next.succeeds().finally(next.kill);
    paused.child.stdin.end("outdated\n");
    paused.child.kill("SIGCONT");
    match(await paused.succeeds(), /^holds token \d+; type the note\nrejected: a later holder has written\n$/);
    const [, token] = /^holds token (\d+); type the note\nstored\n$/.exec(output) ?? [];
    const stored = "SELECT body, token::text FROM notes JOIN lock_fences ON resource = name WHERE name = $1";
    deepEqual((await database.query(stored, [name])).rows, [{ body: "new", token }]);
  } finally {
    paused.kill();
  }
}

export async function checkShutdown(program: string, endpoint: string): Promise<void> {
  const client = await connect(endpoint, patient);
  const workers: ReturnType<typeof start>[] = [];
  const enqueue = async () => {
    const worker = start([process.execPath, program], { LOCKMGR_ENDPOINTS: endpoint });
    workers.push(worker);
    await until("the worker waits", async () => (await client.check("import")).queueLength === workers.length);
    return worker;
  };
  try {
    const lock = await client.acquire("import");
    const [first, second, waiting] = [await enqueue(), await enqueue(), await enqueue()];
    await lock.release();
    waiting.child.kill("SIGTERM");
    equal(await waiting.succeeds(), "");
    await first.prints("works");
    first.child.kill("SIGTERM");
    await second.prints("works");
    // So its output has only what it did before its successor began.
    first.kill();
    await first.prints("has saved its progress");
    second.child.kill("SIGTERM");
    match(await second.succeeds(), /has saved its progress/);
    deepEqual((await client.check("import")).holders, []);
  } finally {
    for (const worker of workers) worker.kill();
    await client.close();
  }
}
