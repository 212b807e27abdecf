// The codecs of log entries, Raft messages and snapshots, for the disk and for other nodes.

import { snapshotPosition, snapshotSlice } from "../../actors/formats/records.ts";
import * as rows from "../../actors/formats/replication.ts";
import { codecFor, decode, encode } from "./schema.ts";

export const command = codecFor(rows.command);
export const entry = codecFor(rows.entry);
export const hardState = codecFor(rows.hardState);
export const since = codecFor(rows.since);
export const position = codecFor(snapshotPosition);
export const chunk = codecFor(rows.snapshotChunk);
export const raftMessage = codecFor(rows.raftMessage);
export const slice = codecFor(snapshotSlice);

/** A command with its fields, also in a thread that keeps it sealed. */
export const unsealed = (value: rows.Command): rows.Command =>
  typeof value === "string" ? decode(command, encode(command, value), "command") : value;
