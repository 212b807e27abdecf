// Bugs in the parts that the simulator replaces by models: disk, codec, network, threads, and the connections of
// clients. Contracts find them.

import type { Mutants } from "./mutant.ts";

export const transportMutants: Mutants = {
  "releases-first-only": {
    bug: "only the first of several messages that wait for one append is sent",
    file: "storage/storage.ts",
    search: "for (const envelope of message.release) post",
    replace: "for (const envelope of message.release.slice(0, 1)) post",
    hunts: [
      { test: "test/model/sim/contracts/storage.long.test.ts", says: /the real storage matches the simulated one/ },
    ],
  },
  "replacements-uncounted": {
    bug: "the durability report does not contain the number of log replacements",
    file: "storage/storage.ts",
    search: "const { replacements } = append.message;",
    replace: "const replacements = 0;",
    hunts: [
      { test: "test/model/sim/contracts/storage.long.test.ts", says: /the real storage matches the simulated one/ },
    ],
  },
  "answers-out-of-order": {
    bug: "the writes of one commit are acknowledged in reverse order",
    file: "storage/group-commit.ts",
    search: "for (const job of committing) job.done();",
    replace: "for (const job of [...committing].reverse()) job.done();",
    hunts: [
      { test: "test/model/sim/contracts/storage.long.test.ts", says: /the real storage matches the simulated one/ },
    ],
  },
  "log-not-flushed": {
    bug: "an append is acknowledged without a flush",
    file: "storage/write-ahead-log.ts",
    search: "    await withinTime(flush(file));\n    end += ",
    replace: "    end += ",
    hunts: [{ test: "test/server/storage/write-ahead-log.medium.test.ts", says: /nothing is acknowledged before/ }],
  },
  "damage-taken-for-torn-write": {
    bug: "the last batch of the log is dropped if one of its bits has changed",
    file: "storage/log-file.ts",
    search: "isComplete(bytes, id, end))",
    replace: "false)",
    hunts: [{ test: "test/server/storage/write-ahead-log.medium.test.ts", says: /a changed bit is found/ }],
  },
  "overlapping-sync": {
    bug: "the database reports a commit before it is flushed",
    file: "storage/database.ts",
    search: "overlappingSync: false,",
    replace: "overlappingSync: true,",
    hunts: [{ test: "test/server/storage/database.test.ts", says: /every commit is flushed/ }],
  },
  "older-snapshot-wins": {
    bug: "a snapshot that a node took replaces a newer one that it received in the meantime",
    file: "storage/snapshot/capture.ts",
    search: "if (newest !== null && catalog.isOutdated(position)) {",
    replace: "if (newest !== null && false) {",
    hunts: [
      { test: "test/model/sim/contracts/snapshots.medium.test.ts", says: /not kept if a newer one was received/ },
    ],
  },
  "saved-snapshot-misreported": {
    bug: "a local snapshot is reported as the received one of the same commit",
    file: "storage/snapshot/capture.ts",
    search: '{ type: "snapshotSaved", position: saved }',
    replace: '{ type: "snapshotSaved", position: catalog.newest()?.position ?? saved }',
    hunts: [{ test: "test/model/sim/contracts/snapshots.medium.test.ts", says: /reports two snapshots in one commit/ }],
  },
  "chunk-while-installing": {
    bug: "a chunk that arrives while a snapshot is installed starts the next snapshot",
    file: "storage/snapshot/download.ts",
    search: "if (installing || isOutdated)",
    replace: "if (isOutdated)",
    hunts: [{ test: "test/model/sim/contracts/snapshots.medium.test.ts", says: /while the log is being replaced/ }],
  },
  "zero-is-null": {
    bug: "a value of 0 is encoded as null",
    file: "host/codec/schema.ts",
    search: "    writer.byte(value === null ? 0 : 1);\n    if (value !== null) codec.write",
    replace: "    writer.byte(value ? 1 : 0);\n    if (value) codec.write",
    hunts: [{ by: "seeds", at: 3, seeds: 20, says: /a message is unchanged/ }],
  },
  "digests-uncompared-in-greeting": {
    bug: "two nodes connect although they compare digests at different entries",
    file: "transport/peers/handshake.ts",
    search: '  "digestEntries",\n',
    hunts: [
      {
        test: "test/model/sim/contracts/peers.medium.test.ts",
        says: /two nodes with a difference in any shared setting/,
      },
    ],
  },
  "timer-taken-twice": {
    bug: "an expired timer fires again when its message is read late",
    file: "host/timers.ts",
    search: "      timer.deadline = null;\n      return lateBy;",
    replace: "      return lateBy;",
    hunts: [{ test: "test/model/sim/contracts/threads.test.ts", says: /timers expire once/ }],
  },
  "request-id-without-bytes": {
    bug: "a different request with the same header counts as a retry",
    file: "transport/api/legacy/translator.ts",
    search: ".update(bytes)",
    hunts: [
      { test: "test/server/transport/api/legacy/translation.test.ts", says: /procedure, key and bytes together/ },
    ],
  },
};
