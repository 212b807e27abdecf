// Starts a node from a restored backup: its slices become the snapshot of the new database, in one commit. If the node
// stops before its log exists, the next start does it again.

import { existsSync } from "node:fs";
import type { HardState } from "../../actors/core/messages.ts";
import { term } from "../../actors/core/scalars.ts";
import { emptySlice } from "../../actors/formats/records.ts";
import { encode } from "../../host/codec/schema.ts";
import type { StorageDatabase } from "../database.ts";
import { newHardState, snapshotRecord } from "../load.ts";
import { readBackup } from "./format.ts";

const generation = 1;

/** Returns the term and vote with which the node starts. Does nothing if there is no backup. */
export async function importBackup({ commit }: StorageDatabase, path: string): Promise<HardState> {
  if (!existsSync(path)) return newHardState;
  let { position } = emptySlice;
  await commit((transaction) =>
    readBackup(path, ({ slices }) => {
      let chunks = 0;
      for (const { slice, body } of slices) {
        transaction.put("chunks", [generation, chunks], body);
        chunks += 1;
        position = slice.position;
      }
      transaction.put("meta", "snapshot", encode(snapshotRecord, { position, chunks, generation }));
    }),
  );
  // No term may have two leaders, also if the same backup was restored before and a node of that cluster comes back. So
  // the terms continue from the time, and from the last entry of the snapshot.
  return { term: term(Math.max(position.term, Math.floor(Date.now() / 1000))), votedFor: null };
}
