// The main thread of a node: parses the settings, starts the node and prints where it listens. It contains no logic.

import { randomBytes } from "node:crypto";
import { writeSync } from "node:fs";
import { availableParallelism, hostname, totalmem } from "node:os";
import { isatty } from "node:tty";
import { getHeapStatistics } from "node:v8";
import { wallTime } from "./actors/core/scalars.ts";
import { accessWarnings, protectionOf, withPorts } from "./config/addresses.ts";
import { readFlags } from "./config/flags.ts";
import { readNodeFolder } from "./config/node-folder.ts";
import { type OwnProcess, readSettings, type SettingsToCheck } from "./config/parse.ts";
import type { Settings } from "./config/settings.ts";
import { banner } from "./host/banner.ts";
import { announce, beginDevNode, devEnvironment } from "./host/dev-node.ts";
import { exitCodes, StartError } from "./host/io-actor.ts";
import { canSharePort } from "./host/listen.ts";
import { openLog } from "./host/logger.ts";
import { watchMemory } from "./host/memory-pressure.ts";
import { fileLimitWarnings } from "./host/open-files.ts";
import { linesTo, printError } from "./host/standard-streams.ts";
import { runNode } from "./host/supervisor.ts";
import { systemWarnings } from "./host/system.ts";
import { restoreIdIn } from "./storage/data-directory.ts";
import { writeAll } from "./system/descriptors.ts";
import { installedProgram, installedVersion } from "./system/installation.ts";
import { withoutSecrets } from "./system/secrets.ts";
import { workingDirectoryProblem } from "./system/working-directory.ts";
import { firstSettings, type Source, settingsAfter } from "./transport/start-settings.ts";

const stdout = 1;
const stderr = 2;

const version = installedVersion();
const own: OwnProcess = {
  version,
  // Ids of requests begin with it, so it must not look like an option of the command line.
  incarnation: randomBytes(9).toString("base64url").replace(/^-/, "_"),
  hostname: hostname(),
  startedAt: wallTime(Date.now()),
  hashSeed: randomBytes(4).readInt32LE(),
  // Every worker thread has its own heap with this limit.
  heapBytes: getHeapStatistics().heap_size_limit,
  machineBytes: totalmem(),
  containerBytes: process.constrainedMemory() || Number.POSITIVE_INFINITY,
  cores: availableParallelism(),
  canSharePort,
  // Set by scripts/launch.ts. The variables of npm cannot tell, because every program under any `npm start` has them.
  isNpmStart: Symbol.for("lockmgr.npmStart") in globalThis,
  restoreIdIn,
};
const argv = process.argv.slice(2);
const flags = readFlags(argv).given;
const isDev = flags.has("dev");
const source: Source = { argv, env: isDev ? devEnvironment : process.env, read: (env) => readSettings(argv, env, own) };
const problem = workingDirectoryProblem();
const { values, problems } =
  problem === null ? readNodeFolder(flags, process.env, own.heapBytes) : { values: {}, problems: [problem] };
// Libraries read some variables themselves, such as those of OpenTelemetry.
Object.assign(process.env, values);
const result = problems.length === 0 ? source.read(source.env) : { problems };

if ("help" in result) writeSync(stdout, `${result.help}\n`);
else if ("version" in result) writeSync(stdout, `${result.version}\n`);
else if ("problems" in result) refuse(result.problems);
else if ("check" in result) void check(result.check);
else {
  serve(result.settings).catch((error) => {
    if (!(error instanceof StartError)) throw error;
    printError(error.message);
    process.exitCode = error.exitCode;
  });
}

async function check(settings: SettingsToCheck): Promise<void> {
  // Otherwise, only worker threads load the code for TLS and tokens.
  const { checkNode } = await import("./transport/security/check.ts");
  const { lines, problems } = await checkNode(settings);
  writeSync(stdout, lines.map((line) => `${line}\n`).join(""));
  if (problems.length > 0) refuse(problems);
}

function refuse(problems: readonly string[]): void {
  writeAll(stderr, problems.map((problem) => `${withoutSecrets(problem)}\n`).join(""));
  process.exitCode = exitCodes.usage;
}

async function serve(configured: Settings): Promise<void> {
  const settings = firstSettings(configured, source);
  const log = openLog(settings);
  for (const warning of [...systemWarnings(process.platform), ...accessWarnings(settings)]) log.warn(warning);
  if (!isDev) for (const warning of fileLimitWarnings(settings)) log.warn(warning);
  // Files that a node creates, such as DATA_DIR, are accessible to its own user only.
  process.umask(0o077);
  const entry = (thread: string): URL => installedProgram(`transport/threads/${thread}`);
  if (isDev) beginDevNode();
  const node = await runNode({
    settings,
    entry,
    log,
    settingsAfter: (discovery, last) => settingsAfter(discovery, last, source),
  });
  watchMemory(settings.memory.limitBytes);
  const real = withPorts(settings, node.ports);
  if (isDev) await node.ready().then(() => announce(real));
  else if (isatty(stdout)) linesTo(stdout)(banner(real));
  else {
    const { grpcAddress, httpAddress, regionAddress, dataDir, memory, ioThreads } = real;
    const sizes = { memoryLimitBytes: memory.limitBytes, memoryLimitSource: memory.source, ioThreads };
    log.info(
      { version, grpcAddress, httpAddress, regionAddress, dataDir, ...sizes, ...protectionOf(settings) },
      "serving",
    );
  }
}
