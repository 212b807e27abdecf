// `lockmgr snapshot`: backups of the locks and leases, and new clusters that start from them. A running node sends its
// backup. Everything else works on files, without the service.

import { existsSync } from "node:fs";
import type { Command } from "commander";
import type { NodeClient } from "../../client/host/credentials.ts";
import type { WriteBackup } from "../../storage/backup/new-file.ts";
import type { BackupSummary } from "../../storage/backup/summary.ts";
import { ClusterServiceService } from "../../transport/generated/lockmgr/v1/cluster.ts";
import { type BackUpResponse, LockServiceService } from "../../transport/generated/lockmgr/v1/lock.ts";
import {
  type Action,
  argument,
  type Call,
  optionalArgument,
  requiredText,
  setAction,
  textOf,
  wholeNumber,
} from "../command.ts";
import { endpointsOf } from "../connection.ts";
import { CommandError, exitCodes, usageError } from "../exit.ts";
import { accessError, askMsMax, callPatiently, callProblem, withNode } from "../node-client.ts";
import { escaped, newOutput, type Output, stderr } from "../output.ts";
import { writeTable } from "../tables.ts";
import type { Destination } from "./snapshot-files.ts";

const saveHelp = `
A backup contains everything that was acknowledged before the command began. It needs a leader, and the manage
permission on all locks. Each node takes one backup at a time.

The command never overwrites a file or link. If it is killed, it leaves FILE.<random>.partial, which you can delete.
With --dir, it creates the directory if necessary, and removes such files.

--keep deletes older backups only after the new one is verified, and only those that have their original name. So rename
a backup to keep it forever. It never deletes the backups of another cluster, and a cluster that has started empty or
from a backup counts as another one, even with the same CLUSTER_ID. Backups also stay if all members have been replaced
since, or if they do not record their cluster. The command says how many such backups it leaves.

With -, the command verifies the backup in memory first, and refuses to write to a terminal. /dev/stdout and named pipes
work too. If the backup fails, the command writes nothing, so use set -o pipefail to notice the failure.`;

const restoreHelp = `
Stop all old nodes first, and wait for the longest TTL of your clients. Then restore every node from the same file, with
the same --first-token, because nodes accept each other only if these are equal. With - as the file, the command reads
standard input.

With --if-empty, the command can run before every start of a node. It does not read the backup if the directory has
data.`;

export function addSnapshotCommands(program: Command): void {
  const snapshot = program.command("snapshot").description("back up and restore locks and leases");
  const saveCommand = snapshot
    .command("save <file>")
    .usage("[options] (FILE | - | --dir DIRECTORY)")
    .description("back up all locks and leases to a new file, or to standard output with -")
    .addHelpText("after", saveHelp)
    .option("--dir <directory>", "write the backup to a timestamped file in this directory")
    .option("--keep <n>", "with --dir: keep this cluster's newest n backups, and delete its older ones")
    .option("--data-dir <directory>", "back up from a stopped node's DATA_DIR, if the cluster has lost its majority");
  // The directory takes the place of the file.
  saveCommand.on("option:dir", () => saveCommand.registeredArguments[0]?.argOptional());
  setAction(saveCommand, withFiles(save));
  const statusCommand = snapshot
    .command("status <file...>")
    .description("verify backups and summarize their contents; - reads standard input");
  setAction(statusCommand, withFiles(status));
  const restoreCommand = snapshot
    .command("restore [file]")
    .description("restore a backup into the DATA_DIR of one node in a new cluster")
    .addHelpText("after", restoreHelp)
    .option("--data-dir <directory>", "the node's DATA_DIR, which must be empty or not exist (required)")
    .option("--if-empty", "do nothing and succeed if the directory already contains node data or a restored backup")
    .option("--first-token <n>", "minimum for new fencing tokens; without a backup, the cluster starts empty");
  setAction(restoreCommand, withFiles(restore));
}

/** Converts the errors of files and backups to those of the command line. */
export const withFiles =
  (action: Action): Action =>
  async (call) => {
    try {
      return await action(call);
    } catch (error) {
      const { name, message, syscall, exitCode } = error as Error & { syscall?: string; exitCode?: number };
      if (name === "StartError") throw new CommandError("REFUSED", exitCode ?? exitCodes.usage, message);
      if (name === "MalformedError") throw new CommandError("DAMAGED", exitCodes.damagedData, message);
      if (syscall !== undefined) throw new CommandError("IO", exitCodes.io, message);
      throw error;
    }
  };

/** For people and programs. */
const shown = ({ id, savedAt, fencingToken, leaseId, ...summary }: BackupSummary) => ({
  backupId: id,
  savedAt: new Date(savedAt),
  lastToken: fencingToken,
  lastLease: leaseId,
  ...summary,
});

export const contentsOf = ({ locks, leases }: BackupSummary): string =>
  `${locks} ${locks === 1 ? "lock" : "locks"} and ${leases} ${leases === 1 ? "lease" : "leases"}`;

/** The directory that a node would use with this DATA_DIR. With another one, it would start without the restored data. */
async function directoryOf({ output }: Call, written: string, flag = "--data-dir"): Promise<string> {
  const { resolvePath } = await import("../../system/paths.ts");
  const meant = resolvePath(written, process.env, existsSync);
  if ("problem" in meant) throw usageError(`${flag}: ${meant.problem}`);
  if (meant.warning !== undefined) output.note(`warning: ${flag}: ${meant.warning}`);
  return meant.text;
}

type Store = Destination["store"];

async function save(call: Call): Promise<undefined> {
  const directory = await directoryOf(call, textOf(call, "dataDir"));
  const { isPipe, store } = await destinationOf(call);
  const saving = directory === "" ? saveRunning(call, store) : saveStopped(directory, store);
  const { summary, unrelated = 0, ...files } = await saving;
  const output = isPipe ? newOutput(call.output, stderr) : call.output;
  output.either({ ...files, ...shown(summary) }, () => {
    output.line(`saved ${contentsOf(summary)} to ${files.file === "-" ? "standard output" : escaped(files.file)}`);
    for (const file of files.deleted ?? []) output.line(`deleted ${escaped(file)}`);
  });
  if (unrelated > 0 && call.options.keep !== undefined) {
    const count = `${unrelated} ${unrelated === 1 ? "backup" : "backups"}`;
    output.note(`--keep leaves ${count} of another or an unknown cluster; delete what you will not restore`);
  }
  if (directory !== "") output.note(uncertain);
}

async function destinationOf(call: Call): Promise<Destination> {
  const { dir, keep } = call.options;
  if (dir !== undefined && call.args.length > 0) throw usageError("give either a file or --dir, not both");
  if (dir === undefined && keep !== undefined) throw usageError("--keep needs --dir");
  const { fileDestination, seriesDestination } = await import("./snapshot-files.ts");
  if (dir === undefined) return fileDestination(argument(call, 0, "the file"));
  const count = keep === undefined ? Number.POSITIVE_INFINITY : wholeNumber(textOf(call, "keep"), "--keep", { min: 1 });
  return seriesDestination(await directoryOf(call, requiredText(call, "dir", "--dir"), "--dir"), count);
}

const uncertain =
  "warning: a single node does not know what was acknowledged: its last changes may not have been, and it may lack " +
  "others. Save the data of all nodes that are left, and restore the backup with the highest TERM; if several have it, " +
  "the one of these with the highest INDEX (lockmgr snapshot status FILE…)";

/** Loads the database only for this purpose. */
async function saveStopped(directory: string, store: Store): ReturnType<Store> {
  const service = await import("../../storage/backup/save.ts");
  return service.saveStopped(directory, store);
}

/** Saves the backup of the first endpoint that sends one. */
async function saveRunning({ shared, options }: Call, store: Store): ReturnType<Store> {
  const { levelMetadata } = await import("../../storage/backup/format.ts");
  const problems: string[] = [];
  for (const endpoint of endpointsOf(shared)) {
    const { path, requestSerialize, responseDeserialize } = LockServiceService.backUp;
    try {
      return await withNode(shared, endpoint, clientOptions, (node) => {
        const { client, metadata } = node;
        metadata.set(levelMetadata.name, levelMetadata.value);
        const download: WriteBackup = async (append) => {
          const stream = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, {}, metadata);
          for await (const { content } of stream as AsyncIterable<BackUpResponse>) append(content);
        };
        return store(options.dir === undefined ? download : withOrigin(node, download));
      });
    } catch (error) {
      const rejection = accessError(error);
      if (rejection !== null) throw rejection;
      problems.push(`${endpoint}: ${callProblem(error)}`);
    }
  }
  const advice = "if the majority of the nodes is lost, stop the others and use --data-dir";
  throw new CommandError(
    "UNREACHABLE",
    exitCodes.server,
    `no endpoint sends a backup (${problems.join("; ")}); ${advice}`,
  );
}

/** Asks before and after the download, so that a backup is never attributed to a cluster that was just replaced. */
const withOrigin =
  (node: NodeClient, download: WriteBackup): WriteBackup =>
  async (append) => {
    const { appendWithOrigin, commonOrigin, originOf } = await import("../../storage/backup/origin.ts");
    const { collect } = await import("./snapshot-files.ts");
    const currentOrigin = async () => {
      const call = { request: {}, timeoutMs: askMsMax };
      const { clusterUid = "", directories } = await callPatiently(node, ClusterServiceService.getCluster, call);
      return originOf(clusterUid, directories?.digests ?? []);
    };
    const before = await currentOrigin();
    const bytes = await collect(download);
    appendWithOrigin(bytes, commonOrigin(before, await currentOrigin()), append);
  };

/** A node that does not respond any more is noticed, however long the backup takes. */
const clientOptions = {
  "grpc.max_receive_message_length": -1,
  "grpc.keepalive_time_ms": 10_000,
  "grpc.keepalive_timeout_ms": 5_000,
};

async function status({ args, output }: Call): Promise<undefined> {
  const { summaryOf } = await import("../../storage/backup/summary.ts");
  const { sourceOf } = await import("./snapshot-files.ts");
  const summaries = [];
  for (const file of args) summaries.push({ file, ...shown(summaryOf(await sourceOf(file))) });
  if (output.isJson) for (const summary of summaries) output.json(summary);
  else writeSummaries(summaries, output);
}

const writeSummaries = (summaries: readonly ({ readonly file: string } & ReturnType<typeof shown>)[], output: Output) =>
  writeTable(
    output,
    ["FILE", "CLUSTER", "SAVED", "TERM", "INDEX", "LEASES", "LOCKS", "WAITING", "LAST TOKEN"],
    summaries.map((summary) => [
      escaped(summary.file),
      escaped(summary.clusterId),
      summary.savedAt.toISOString(),
      ...[summary.term, summary.index, summary.leases, summary.locks, summary.waiters, summary.lastToken].map(String),
    ]),
  );

export function firstTokenOf(call: Call, file: string | null): number {
  const first = textOf(call, "firstToken");
  if (file === null && first === "") throw usageError("give a backup, or --first-token for an empty cluster");
  if (!/^\d*$/.test(first)) throw usageError(`--first-token must be a whole number, not "${escaped(first)}"`);
  return Number(first);
}

async function restore(call: Call): Promise<undefined> {
  const file = optionalArgument(call, 0, "the backup");
  const directory = await directoryOf(call, requiredText(call, "dataDir", "--data-dir"));
  const firstToken = firstTokenOf(call, file);
  const { hasNodeData, restoreBackup } = await import("../../storage/backup/restore.ts");
  if (call.options.ifEmpty === true && hasNodeData(directory)) {
    call.output.either({ directory, skipped: true }, () =>
      call.output.line(`${escaped(directory)} has data already; nothing was restored`),
    );
    return;
  }
  // As the node itself does.
  process.umask(0o077);
  const { sourceOf } = await import("./snapshot-files.ts");
  const source = file === null ? null : await sourceOf(file);
  const summary = await restoreBackup({ file: source, directory, firstToken });
  call.output.either({ directory, ...shown(summary) }, () => {
    call.output.line(`restored ${contentsOf(summary)} to ${escaped(directory)}`);
    call.output.line(`restore id ${summary.restoreId}; all fencing tokens will be above ${summary.fencingToken}`);
  });
  call.output.note("restore all nodes of the new cluster with the same command before you start the first one");
}
