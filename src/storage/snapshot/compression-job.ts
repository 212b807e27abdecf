// The CPU-bound work on snapshots: bytes in, bytes out, nothing kept. Compressing runs on a worker thread of the pool.

import { crc32, deflateRawSync, inflateRawSync } from "node:zlib";
import type { SnapshotChunk, SnapshotSlice } from "../../actors/core/messages.ts";
import { slice as sliceCodec } from "../../host/codec/replication.ts";
import { decode } from "../../host/codec/schema.ts";

/** The maximum size of a slice. A body that decompresses to more is malformed. */
const sliceBytesMax = 16 * 1024 * 1024;

/** Most slices are smaller. The memory for decompressing them is allocated at once. */
const usualBytes = 512 * 1024;

/** Compresses the bytes of a slice into the body of a chunk. */
export const pack = (slice: Uint8Array): Uint8Array => deflateRawSync(slice, { level: 1 });

/** Decompresses the body of a chunk into the bytes of a slice. */
export const unpack = (body: Uint8Array): Uint8Array =>
  inflateRawSync(body, { maxOutputLength: sliceBytesMax, chunkSize: usualBytes });

export const decodeSlice = (bytes: Uint8Array, isSealed = false): SnapshotSlice =>
  decode(sliceCodec, bytes, "slice of a snapshot", isSealed);

/** Whether the chunk is intact and contains the slice that its header describes. Throws if it cannot be decoded. */
export function verify(chunk: SnapshotChunk): boolean {
  if (crc32(chunk.bytes) !== chunk.checksum) return false;
  const { position, slice, last } = decodeSlice(unpack(chunk.bytes));
  const isOfThisSnapshot = position.index === chunk.position.index && position.term === chunk.position.term;
  return isOfThisSnapshot && slice === chunk.chunk && last === (chunk.chunk === chunk.chunks - 1);
}
