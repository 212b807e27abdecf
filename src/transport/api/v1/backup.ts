// Sends a backup of this node's lock table to a client, over gRPC or HTTP. First, the leader executes a request that
// changes nothing, and the backup is taken when this node has applied it. So it contains everything that was
// acknowledged before, even if this node is a follower that lags behind. The next slice is requested when the socket
// has taken the current one.

import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { deflateRaw } from "node:zlib";
import type { CallId, SnapshotSlice } from "../../../actors/core/messages.ts";
import { requestId } from "../../../actors/core/scalars.ts";
import { formatLevel } from "../../../actors/formats/members.ts";
import type { Result } from "../../../actors/formats/operations.ts";
import { backupMark } from "../../../actors/gateway/accounts.ts";
import { slice as sliceCodec } from "../../../host/codec/replication.ts";
import { encode } from "../../../host/codec/schema.ts";
import { type BackupHeader, newBackupEncoder } from "../../../storage/backup/format.ts";
import { backupRefusal } from "../authorization.ts";
import { errorMessage } from "../error-messages.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import type { WatchResult } from "../requests/calls.ts";
import { internal, run, thisNode } from "../requests/request.ts";
import { type Failure, reasonOf } from "../status-codes.ts";
import type { Stream } from "../stream.ts";

const deflate = promisify(deflateRaw);

/** `toMessage` wraps a part of the file for the protocol. `level`: the highest that the client reads, if it says. */
export function serveBackup(
  context: RequestContext,
  stream: Stream,
  toMessage: (content: Buffer) => Uint8Array,
  level: number = formatLevel,
): void {
  const { calls, post, settings, clusterStatus } = context;
  const refusal = calls.isClosed() ? stopping : backupRefusal(context.audit, stream.caller);
  if (refusal !== null) return stream.fail(refusal);
  if (!(level >= formatLevel)) return stream.fail(unreadableAt(level));
  const encoder = newBackupEncoder();
  let late: NodeJS.Timeout | undefined;

  const failWith = (result: Result): void => {
    const reason = reasonOf(result.type === "refused" ? result.refusal : result.type);
    const message = errorMessage(result, "", clusterStatus()) || `unexpected response: ${result.type}`;
    stream.fail({ reason, message });
  };
  const sendSlice = async (slice: SnapshotSlice): Promise<void> => {
    const body = await deflate(encode(sliceCodec, slice), { level: 1 });
    if (!stream.isOpen) return;
    const begin = slice.slice === 0 ? encoder.begin(headerOf(context)) : none;
    stream.send(toMessage(Buffer.concat([begin, encoder.slice(body)])), () => {
      if (slice.last) stream.end();
      else if (stream.isOpen) post({ type: "continueWatch", call: stream.call as CallId });
    });
  };
  const receive = (result: WatchResult): void => {
    // Only watches receive events.
    if (result.type !== "backedUp") return failWith(result as Result);
    clearTimeout(late);
    if (result.slice === null) return stream.fail(interrupted);
    void sendSlice(result.slice);
  };

  const after = requestId(randomUUID());
  stream.endAtStop();
  stream.call = run(context, internal(after), { input: backupMark(after), caller: thisNode }, (result) => {
    if (!("type" in result)) return stream.fail(result);
    if (result.type !== "cancelled") return failWith(result);
    stream.call = calls.openWatch({ onResult: receive, onEnd: () => clearTimeout(late) });
    post({ type: "backUp", call: stream.call, after });
    late = setTimeout(() => stream.fail(lagging), settings.requestMsMax);
  }).call;
}

const none = new Uint8Array();

const headerOf = ({ settings, wallNow }: RequestContext): BackupHeader => ({
  id: randomUUID(),
  clusterId: settings.config.cluster.clusterId,
  restoreId: settings.restoreId,
  savedAt: wallNow(),
});

/** The command line decodes a backup to verify it, so an older one would fail with a less helpful message. */
const unreadableAt = (level: number): Failure => ({
  reason: "invalid",
  message: `this client reads backups up to level ${level}, but this node writes level ${formatLevel}: save the backup with the command line of the node's version`,
});

const interrupted: Failure = {
  reason: "overloaded",
  message: "this node is making another backup, or has just received a snapshot; try again, or use another node",
};

const lagging: Failure = {
  reason: "no-leader",
  message: "this node does not receive the latest changes from the leader; use another node",
};
