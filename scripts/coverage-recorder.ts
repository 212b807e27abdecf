// Records which code of `src` a thread runs. `npm run coverage` preloads this file, and it passes itself on to every
// child process and worker thread. NODE_V8_COVERAGE would lose all threads that are killed or terminated.

import childProcess from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector";
import Module from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import threads from "node:worker_threads";

/** Undocumented methods of Node.js, through which every child process and every CommonJS file passes. */
interface InternalChildProcess {
  spawn(options: { envPairs: string[] }): unknown;
}
interface InternalModule {
  _compile(source: string, path: string, ...rest: unknown[]): unknown;
}

const root = dirname(import.meta.dirname);
const compiled = `${pathToFileURL(join(root, "dist/src"))}/`;
/** The default action of this signal is nothing, and the product does not use it. */
const saveSignal = "SIGURG";
/** A paused process or a blocked thread cannot save. Its counts are lost. */
const saveMsMax = 3_000;

/** This file exists while the thread can be asked to save. */
const markOf = (pid: number | undefined, threadId: number) => join(root, "coverage/threads", `${pid}-${threadId}`);
const ownMark = markOf(process.pid, threads.threadId);
const workers = new Set<threads.Worker>();

const session = new Session();
session.connect();
session.post("Profiler.enable");
session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });

replaceBundles();
passOn();
saveBeforeEnd();

/** Writes the new counts of this thread and of its workers. Most modules are only loaded, so equal records are common. */
function save(): void {
  for (const worker of workers) saveWorker(worker);
  session.post("Profiler.takePreciseCoverage", (error, coverage) => {
    if (error !== null) throw error;
    for (const { url, functions } of coverage.result.filter(({ url }) => url.startsWith(compiled))) {
      const record = JSON.stringify({ result: [{ scriptId: "0", url, functions }] });
      const file = join(root, "coverage/raw", `${createHash("sha1").update(record).digest("hex")}.json`);
      if (!existsSync(file)) writeFileSync(file, record);
    }
  });
  writeFileSync(ownMark, "");
}

/** Blocks until the other thread has written its mark again. */
function askToSave(mark: string, ask: () => void): void {
  if (!existsSync(mark)) return;
  rmSync(mark, { force: true });
  ask();
  const never = new Int32Array(new SharedArrayBuffer(4));
  for (let waitedMs = 0; waitedMs < saveMsMax && !existsSync(mark); waitedMs += 5) Atomics.wait(never, 0, 0, 5);
}

function saveWorker({ threadId }: threads.Worker): void {
  const mark = markOf(process.pid, threadId);
  const channel = new threads.BroadcastChannel(mark);
  askToSave(mark, () => channel.postMessage("save"));
  channel.close();
}

function saveBeforeEnd(): void {
  if (threads.isMainThread) process.on(saveSignal, save);
  else new threads.BroadcastChannel(ownMark).unref().onmessage = save;
  writeFileSync(ownMark, "");
  process.on("exit", () => {
    save();
    rmSync(ownMark, { force: true });
  });

  const { kill } = childProcess.ChildProcess.prototype;
  childProcess.ChildProcess.prototype.kill = function (signal) {
    const isRunning = this.exitCode === null && this.signalCode === null;
    if (signal === "SIGKILL" && isRunning) askToSave(markOf(this.pid, 0), () => kill.call(this, saveSignal));
    return kill.call(this, signal);
  };
  const killProcess = process.kill;
  process.kill = (pid, signal) => {
    if (pid === process.pid) save();
    return killProcess.call(process, pid, signal);
  };
}

/** Also reaches children with a clean environment, and workers with their own flags. */
function passOn(): void {
  const preload = `--require ${JSON.stringify(import.meta.filename)}`;
  const withPreload = (options = "") => (options.includes(preload) ? options : `${preload} ${options}`.trim());
  process.env.NODE_OPTIONS = withPreload(process.env.NODE_OPTIONS);

  const children = childProcess.ChildProcess.prototype as unknown as InternalChildProcess;
  const { spawn } = children;
  children.spawn = function (options) {
    const prefix = "NODE_OPTIONS=";
    const given = options.envPairs.find((pair) => pair.startsWith(prefix));
    const others = options.envPairs.filter((pair) => pair !== given);
    return spawn.call(this, { ...options, envPairs: [...others, prefix + withPreload(given?.slice(prefix.length))] });
  };
  const { spawnSync } = childProcess;
  childProcess.spawnSync = ((command: string, args: readonly string[], options?: childProcess.SpawnSyncOptions) => {
    const env = options?.env ?? process.env;
    return spawnSync(command, args, { ...options, env: { ...env, NODE_OPTIONS: withPreload(env.NODE_OPTIONS) } });
  }) as typeof spawnSync;

  threads.Worker = class extends threads.Worker {
    constructor(source: string | URL, options: threads.WorkerOptions = {}) {
      super(source, { ...options, execArgv: [...(options.execArgv ?? []), "--require", import.meta.filename] });
      workers.add(this);
      this.once("exit", () => workers.delete(this));
    }

    override terminate() {
      if (workers.delete(this)) saveWorker(this);
      return super.terminate();
    }
  };
  Module.syncBuiltinESMExports();
}

/** Runs the compiled modules instead of their bundles: c8 would count code that a bundle leaves out as covered. */
function replaceBundles(): void {
  const load = (path: string) => `import(${JSON.stringify(compiled + path)})`;
  const [run, commands] = [load("cli/run/main.js"), load("cli/commands/main.js")];
  const sources = new Map(
    Object.entries({
      "dist/server/serve.cjs": load("serve.js"),
      "dist/src/client/host/thread.bundle.cjs": `exports.threadSource = ${JSON.stringify(load("client/host/thread.js"))}`,
      "dist/src/commonjs/cli/run/bundles.js": `exports.runBundle = (name) => (name === "main" ? ${run} : ${commands})`,
      "dist/src/commonjs/cli/run/guardian.js": load("cli/run/guardian.js"),
    }).map(([path, source]) => [join(root, path), source]),
  );
  const modules = Module.prototype as unknown as InternalModule;
  const { _compile } = modules;
  modules._compile = function (source, path, ...rest) {
    return _compile.call(this, sources.get(path) ?? source, path, ...rest);
  };
}
