// Converts slices of a snapshot to bodies of chunks and back. Large slices are compressed on a separate thread, and
// verified there. For small ones, and for decompressing alone, the transfer would cost more than it saves.

import { createRequire } from "node:module";
import type { Piscina } from "piscina";
import type { SnapshotChunk, SnapshotSlice } from "../../actors/core/messages.ts";
import { slice as sliceCodec } from "../../host/codec/replication.ts";
import { encode } from "../../host/codec/schema.ts";
import { installedProgram } from "../../system/installation.ts";
import * as job from "./compression-job.ts";

export interface SnapshotCompressor {
  /** Converts a slice to the body of a chunk. */
  readonly pack: (slice: SnapshotSlice) => Promise<Uint8Array>;
  /** Converts the body of a chunk to its slice. Throws if the body is malformed. */
  readonly unpack: (body: Uint8Array) => SnapshotSlice;
  /** Whether the chunk is intact and contains the slice that its header describes. Rejects if it cannot be decoded. */
  readonly verify: (chunk: SnapshotChunk) => Promise<boolean>;
  readonly close: () => Promise<void>;
}

/** From this size on, another thread does the work. */
const bytesForPool = 64 * 1024;

/** A node with a small table never needs the library. */
const loadPiscina = (): typeof Piscina => createRequire(import.meta.url)("piscina").Piscina;

/** `isSealed`: whether the records of unpacked slices stay encoded, because this thread only passes them on. */
export function openCompressor(isSealed = false): SnapshotCompressor {
  let pool: Piscina | null = null;
  const runInPool = <Result>(name: keyof typeof job, task: unknown): Promise<Result> => {
    pool ??= new (loadPiscina())({
      filename: installedProgram("storage/snapshot/compression-job").href,
      minThreads: 0,
      maxThreads: 1,
      // Longer than the time between two snapshots under load.
      idleTimeout: 30_000,
    });
    // The bytes are copied, for the reason in host/outbox.ts.
    return pool.run(task, { name });
  };
  return {
    pack: async (slice) => {
      const bytes = encode(sliceCodec, slice);
      return bytes.length < bytesForPool ? job.pack(bytes) : runInPool("pack", bytes);
    },
    unpack: (body) => job.decodeSlice(job.unpack(body), isSealed),
    verify: async (chunk) => {
      if (chunk.bytes.length < bytesForPool) return job.verify(chunk);
      // A view would take its whole buffer along.
      return runInPool("verify", { ...chunk, bytes: new Uint8Array(chunk.bytes) });
    },
    close: async () => {
      await pool?.destroy();
    },
  };
}
