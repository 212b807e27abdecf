// Encodes messages between nodes as they are sent, and decodes them again, snapshots slice by slice. The result must be
// equal. The receiver gets the decoded message, so any difference also affects the rest of the run.

import { isDeepStrictEqual } from "node:util";
import { crc32 } from "node:zlib";
import type { SnapshotChunk, SnapshotSlice } from "../../../../src/actors/core/messages.ts";
import { slice as sliceCodec } from "../../../../src/host/codec/replication.ts";
import { decode, encode } from "../../../../src/host/codec/schema.ts";
import { decodeItems, newPeerMessages, type PeerItem } from "../../../../src/transport/peers/protocol.ts";
import { lengthBytes } from "../../../../src/transport/peers/stream.ts";
import { Violation } from "../checkers/observer.ts";
import type { Cargo } from "./network.ts";

/** The same cargo, decoded from its bytes. */
export function throughCodec(cargo: Cargo): Cargo {
  const messages = newPeerMessages();
  for (const item of itemsOf(cargo)) messages.add(item);
  const received = cargoOf(
    cargo,
    messages.take().flatMap((message) => decodeItems(message.subarray(lengthBytes))),
  );
  if (isDeepStrictEqual(received, cargo)) return withSlice(received);
  throw new Violation(`a message is unchanged after encoding and decoding: ${JSON.stringify(cargo)}`);
}

function itemsOf(cargo: Cargo): readonly PeerItem[] {
  switch (cargo.type) {
    case "forward":
      return cargo.requests.map((request) => ({ type: "request", request }));
    case "reply":
      return cargo.results.map((result) => ({ type: "result", result }));
    default:
      return [cargo];
  }
}

function cargoOf({ type }: Cargo, items: readonly PeerItem[]): Cargo {
  switch (type) {
    case "forward":
      return { type, requests: items.flatMap((item) => (item.type === "request" ? [item.request] : [])) };
    case "reply":
      return { type, results: items.flatMap((item) => (item.type === "result" ? [item.result] : [])) };
    default:
      return items[0] as Cargo;
  }
}

/** Simulated disks write slices as JSON. Here each slice also passes through the real encoding. */
function withSlice(cargo: Cargo): Cargo {
  if (cargo.type !== "raft" || cargo.message.type !== "snapshotRequest") return cargo;
  const { message } = cargo;
  return { type: "raft", message: { ...message, chunk: rewritten(message.chunk) } };
}

function rewritten(chunk: SnapshotChunk): SnapshotChunk {
  // Bytes that were damaged on purpose stay damaged.
  if (crc32(chunk.bytes) !== chunk.checksum) return chunk;
  const slice = JSON.parse(new TextDecoder().decode(chunk.bytes)) as SnapshotSlice;
  const decoded = decode(sliceCodec, encode(sliceCodec, slice), "slice");
  const bytes = new TextEncoder().encode(JSON.stringify(decoded));
  return { ...chunk, bytes, checksum: crc32(bytes) };
}
