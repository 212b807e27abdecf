// Started by a test with a limit on the size of files. It appends entries until a write fails, prints the last
// index that was reported as durable, and exits with the same code as a node.

import type { Entry } from "../../../src/actors/core/messages.ts";
import { logIndex, millis, requestId, term } from "../../../src/actors/core/scalars.ts";
import { exitCodes } from "../../../src/host/io-actor.ts";
import { startStorage } from "../../../src/storage/start.ts";
import { settingsOf, testContext } from "../transport/actor-context.ts";

const entry = (index: number): Entry => ({
  index: logIndex(index),
  term: term(1),
  command: {
    type: "write",
    requestId: requestId("x".repeat(1_000)),
    committedAtArrival: logIndex(0),
    attempt: 1,
    write: { type: "openLease", owner: "owner", ttl: millis(1000) },
  },
});

const room = testContext<"storage">(settingsOf({ dataDir: process.argv[2] as string }));
const storage = await startStorage(room);
await room.message("raft", "loaded");
let durable = 0;
try {
  // The limit is larger than a new file of the log, so only a large batch exceeds it.
  for (let index = 1, length = 100; index < 100_000; index += length, length *= 2) {
    const entries = Array.from({ length }, (_, offset) => entry(index + offset));
    storage.receive({ type: "append", hardState: null, entries, replacements: 0, release: [] });
    durable = (await room.message("raft", "persisted")).lastIndex;
  }
} catch (error) {
  console.log((error as Error).message);
  console.log(JSON.stringify({ durable }));
  process.exit(exitCodes.io);
}
