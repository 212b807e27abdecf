// A name server for IPv4 addresses (RFC 1035 §4.1), whose responses a test can change, delay and withhold.

import { createSocket } from "node:dgram";
import { once } from "node:events";

/** "failing" is SERVFAIL. */
export type Answer = { readonly ips: readonly string[]; readonly delayMs?: number } | "silent" | "failing";

export interface NameServer extends Disposable {
  /** Other names do not exist. */
  readonly answers: Map<string, Answer>;
  readonly asked: ReadonlySet<string>;
}

const headerBytes = 12;
const typeA = 1;
const responseCodes = { ok: 0, failing: 2, unknown: 3 } as const;

export async function startNameServer(ownPort = 53): Promise<NameServer> {
  const [answers, asked] = [new Map<string, Answer>(), new Set<string>()];
  const socket = createSocket("udp4").on("message", (query, { port, address }) => {
    const { name, type, end } = questionOf(query);
    asked.add(name);
    const respond = (code: number, ips: readonly string[] = []) => {
      // An authoritative response to a recursive query.
      const header = Buffer.from([0, 0, 0x85, 0x80 | code, 0, 1, 0, ips.length, 0, 0, 0, 0]);
      query.copy(header, 0, 0, 2);
      socket.send([header, query.subarray(headerBytes, end), ...ips.map(recordOf)], port, address);
    };
    const answer = answers.get(name);
    if (answer === undefined) respond(responseCodes.unknown);
    else if (answer === "failing") respond(responseCodes.failing);
    else if (answer !== "silent") {
      setTimeout(() => respond(responseCodes.ok, type === typeA ? answer.ips : []), answer.delayMs ?? 0);
    }
  });
  await once(socket.bind(ownPort, "127.0.0.1"), "listening");
  return { answers, asked, [Symbol.dispose]: () => void socket.close() };
}

function questionOf(query: Buffer): { readonly name: string; readonly type: number; readonly end: number } {
  const labels: string[] = [];
  let offset = headerBytes;
  for (let length = query.readUInt8(offset++); length > 0; length = query.readUInt8(offset++)) {
    labels.push(query.toString("latin1", offset, offset + length));
    offset += length;
  }
  return { name: labels.join(".").toLowerCase(), type: query.readUInt16BE(offset), end: offset + 4 };
}

/** A record for the name of the question, which must not be cached. */
const recordOf = (ip: string): Buffer =>
  Buffer.from([0xc0, headerBytes, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, ...ip.split(".").map(Number)]);
