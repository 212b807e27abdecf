import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Settings } from "../../../src/config/settings.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";

interface ToyNode {
  readonly process: ChildProcess;
  /** The lines of its standard output so far. */
  readonly lines: readonly string[];
  /** Resolves once a line contains `text`. */
  readonly prints: (text: string) => Promise<void>;
  /** Advances the node's clock by a minute, if the toy has a manual clock. */
  readonly passTime: () => Promise<void>;
  /** Its exit code, or the signal that ended it, and its standard error. */
  readonly end: Promise<{ code: number | string; errors: string }>;
}

const children = new Set<ChildProcess>();

function startToy(toy: string, threads: Settings["threads"] = "separate", env: NodeJS.ProcessEnv = {}): ToyNode {
  const entry = fileURLToPath(new URL("./toy-node.js", import.meta.url));
  const child = spawn(process.execPath, [entry, threads], { env: { ...process.env, TOY: toy, ...env } });
  children.add(child);
  const lines: string[] = [];
  const waiting: { text: string; resolve: () => void }[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => {
    lines.push(line);
    for (const { text, resolve } of waiting) if (line.includes(text)) resolve();
  });
  let errors = "";
  child.stderr.on("data", (chunk: Buffer) => {
    errors += chunk;
  });
  const end = once(child, "close").then(([code, signal]) => {
    children.delete(child);
    return { code: (code ?? signal) as number | string, errors };
  });
  const prints = (text: string) =>
    new Promise<void>((resolve, reject) => {
      if (lines.some((line) => line.includes(text))) resolve();
      waiting.push({ text, resolve });
      end.then(() => reject(new Error(`the node ended and never printed "${text}": ${lines.join("\n")} ${errors}`)));
    });
  const passTime = (): Promise<void> => {
    child.stdin.write("\n");
    return prints("a minute later");
  };
  return { process: child, lines, prints, passTime, end };
}

const logged = (node: ToyNode, level: number) =>
  node.lines
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line))
    .filter((entry) => entry.level === level);
const plain = (node: ToyNode) => node.lines.filter((line) => !line.startsWith("{"));
const fatal = 60;
const timeouts = (node: ToyNode): string[] =>
  logged(node, 40)
    .map(({ msg }) => msg)
    .filter((message) => /timed out|still in progress/.test(message));

const test = suite("host/supervisor");
test.after(() => {
  for (const child of children) child.kill("SIGKILL");
});

for (const threads of ["separate", "shared"] as const) {
  test(`messages travel between actors in both directions; placement ${threads}`, async () => {
    const node = startToy("", threads);
    await node.prints("inspected");
    await node.prints("counted 42");
    assert.ok(node.lines.includes("inspected clients founding gateway history lease lock peers raft region storage"));
    node.process.kill("SIGTERM");
    assert.is((await node.end).code, 0);
  });
}

test("a clean stop transfers the leadership, drains, stops the I/O actors in order, and exits with 0", async () => {
  const node = startToy("");
  await node.prints("inspected");
  await node.prints("serving");
  node.process.kill("SIGTERM");
  assert.equal(await node.end, { code: 0, errors: "" });
  assert.equal(
    plain(node).filter((line) => / (stops|over|drains|flushes)$/.test(line)),
    [
      "raft hands over",
      "gateway drains",
      "history flushes",
      "clients stops",
      "peers stops",
      "history stops",
      "storage stops",
    ],
  );
  assert.equal(timeouts(node), []);
  assert.equal(logged(node, fatal), []);
});

test("a clean stop warns about a transfer that does not end, and goes on", async () => {
  const node = startToy("transfer never ends");
  await node.prints("serving");
  node.process.kill("SIGTERM");
  assert.is((await node.end).code, 0);
  assert.is(timeouts(node)[0], "leadership transfer timed out");
  assert.ok(node.lines.includes("gateway drains"));
});

test("a clean stop warns about requests and an actor that do not end, and goes on", async () => {
  const node = startToy("drain never ends");
  await node.prints("serving");
  node.process.kill("SIGTERM");
  assert.is((await node.end).code, 0);
  assert.equal(timeouts(node), ["some requests were still in progress when the node stopped"]);
  assert.is(logged(node, 40).find(({ msg }) => msg === "actor did not stop in time")?.actor, "clients");
  assert.ok(node.lines.includes("storage stops"));
});

test("a thread that misses health checks is reported, and stops the node after a minute", async () => {
  const node = startToy("checks are missed", "shared");
  assert.is((await node.end).code, 70);
  const messages = node.lines.flatMap((line) => /"msg":"(.*(?:respond|missed))"/.exec(line)?.[1] ?? []);
  assert.equal(
    [...new Set(messages)],
    ["thread does not respond", "119 checks were missed", "node stops: a thread does not respond"],
  );
});

test("a clean stop warns about records that do not reach the history, and goes on", async () => {
  const node = startToy("flush never ends");
  await node.prints("serving");
  node.process.kill("SIGTERM");
  assert.is((await node.end).code, 0);
  assert.equal(timeouts(node), ["flush of the history timed out"]);
  assert.ok(node.lines.includes("storage stops"));
});

for (const [signal, code] of [
  ["SIGTERM", 143],
  ["SIGINT", 130],
] as const) {
  test(`a second ${signal} ends the node immediately with ${code}, unless it is a duplicate from npm`, async () => {
    const node = startToy("clients never stops");
    await node.prints("serving");
    node.process.kill(signal);
    // The operating system can merge two equal signals, so the duplicate is a different one. The node's clock stands
    // still.
    node.process.kill(signal === "SIGINT" ? "SIGTERM" : "SIGINT");
    await node.prints("clients still stops");
    await node.passTime();
    node.process.kill(signal);
    assert.is((await node.end).code, code);
  });
}

test("a node whose output is no terminal ignores SIGHUP", async () => {
  const node = startToy("");
  await node.prints("serving");
  node.process.kill("SIGHUP");
  await node.prints("signal ignored");
  node.process.kill("SIGTERM");
  assert.is((await node.end).code, 0);
  assert.equal(node.lines.join().match(/SIG[A-Z]+/g), ["SIGHUP", "SIGTERM"]);
});

test("SIGHUP stops a node whose output is a terminal", async () => {
  const entry = fileURLToPath(new URL("./toy-node.js", import.meta.url));
  const child = spawn("script", ["-qec", `echo $$; exec '${process.execPath}' '${entry}'`, "/dev/null"]);
  children.add(child);
  const closed = once(child, "close");
  const lines: string[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    lines.push(line);
    if (line.includes("serving")) process.kill(Number(lines[0]), "SIGHUP");
  }
  assert.equal(await closed, [0, null]);
  assert.match(lines.join(), /SIGHUP.*stopped/);
});

test("a broken invariant stops the node with one fatal log line that contains actor and invariant", async () => {
  const node = startToy("broken invariant");
  assert.is((await node.end).code, 70);
  const [line, ...others] = logged(node, fatal);
  assert.equal(others, []);
  assert.is(line.actor, "lock");
  assert.is(line.node, "n1");
  assert.is(line.err.message, "entries are applied once, in order");
  assert.ok(!plain(node).some((text) => text.startsWith("counted")));
});

test("a node with a failed actor ends even if another thread is in an endless loop", async () => {
  const directory = mkdtempSync(join(tmpdir(), "lockmgr-supervisor-"));
  const node = startToy("broken while others block", "separate", { TOY_HANGS: join(directory, "hangs") });
  assert.is((await node.end).code, 70);
  rmSync(directory, { recursive: true });
});

test("a node with a failed actor ends even if another thread hangs in the kernel", async () => {
  const directory = mkdtempSync(join(tmpdir(), "lockmgr-supervisor-"));
  const node = startToy("broken while others hang", "separate", { TOY_HANGS: join(directory, "hangs") });
  assert.is((await node.end).code, "execve" in process ? 70 : "SIGKILL");
  rmSync(directory, { recursive: true });
  assert.equal(
    logged(node, fatal).map(({ actor }) => actor),
    ["lock"],
  );
});

test("a discovery that is made while other threads still start makes the node start again", async () => {
  const node = startToy("early discovery", "separate", { TOY_DISCOVERED: join(temporaryDirectory(), "discovered") });
  await node.prints("serving");
  await until("it has started again", () => node.lines.some((line) => line.includes("started again")));
  node.process.kill("SIGTERM");
  assert.is((await node.end).code, 0);
});

test("a failed flush stops the node with the exit code for I/O", async () => {
  const node = startToy("failed flush");
  assert.is((await node.end).code, 74);
  const [line, ...others] = logged(node, fatal);
  assert.equal(others, []);
  assert.equal([line.actor, line.err.message], ["storage", "the flush failed"]);
});

test("an unhandled rejection stops the node", async () => {
  const node = startToy("unexpected error");
  assert.is((await node.end).code, 70);
  assert.equal(
    logged(node, fatal).map(({ actors, err }) => [actors, err.message]),
    [[["peers", "founding", "raft", "storage"], "a socket broke"]],
  );
});

test("the unexpected end of a thread stops the node", async () => {
  const node = startToy("thread exits");
  assert.is((await node.end).code, 70);
  assert.equal(
    logged(node, fatal).map(({ thread, threadExitCode }) => [thread, threadExitCode]),
    [["consensus", 3]],
  );
});

test("a node that cannot start prints one line, and closes what it opened", async () => {
  const node = startToy("port in use");
  assert.equal(await node.end, { code: 69, errors: "lockmgr: port 9090 is in use\n" });
  assert.ok(node.lines.includes("peers stops"));
  assert.equal(logged(node, fatal), []);
});

test.run();
