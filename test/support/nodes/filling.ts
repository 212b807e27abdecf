// Fills the memory of a node as a large installation does: with hosts that each follow an election.

import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";
import { ElectionServiceService } from "../../../src/transport/generated/lockmgr/v1/election.ts";
import type { NodeProcess } from "./node-process.ts";

const { path, requestSerialize, requestDeserialize } = ElectionServiceService.observe;
const hostsMax = 12_000;

/** The resident memory of the node's own process, without mapped files. It needs Linux. */
export const anonymousMebibytes = ({ pid }: NodeProcess): number =>
  Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1]) / 1024;

/** Resolves with null at the first leader, or with the error. grpc-js would need far more memory for each host. */
function observe(host: ClientHttp2Session): Promise<string | null> {
  const body = requestSerialize({ ...requestDeserialize(Buffer.alloc(0)), election: "config" });
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(body.length, 1);
  return new Promise((resolve) => {
    const noteStatus = ({ "grpc-message": message }: NodeJS.Dict<string | string[]>) =>
      message && resolve(decodeURIComponent(`${message}`));
    host
      .request({ ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" })
      .on("response", noteStatus)
      .on("trailers", noteStatus)
      .on("error", ({ message }) => resolve(message))
      .on("close", () => resolve("the node has closed the connection"))
      .on("data", () => resolve(null))
      .end(Buffer.concat([prefix, body]));
  });
}

export interface Hosts {
  /** The error of the first host that was refused, which has ended the filling. */
  readonly refusal: string | null;
  readonly leave: () => void;
}

/** Connects hosts until the node uses this much memory, or refuses one. */
export async function fillWithHosts(node: NodeProcess, mebibytes: number): Promise<Hosts> {
  const hosts: ClientHttp2Session[] = [];
  let refusal: string | null = null;
  while (refusal === null && anonymousMebibytes(node) < mebibytes) {
    if (hosts.length >= hostsMax) throw new Error(`${hostsMax} hosts take less than ${mebibytes} MiB`);
    const more = Array.from({ length: 100 }, () => connect(`http://${node.site.grpc}`).on("error", () => undefined));
    hosts.push(...more);
    refusal = (await Promise.all(more.map(observe))).find((error) => error !== null) ?? null;
  }
  const leave = (): void => {
    for (const host of hosts) host.destroy();
  };
  return { refusal, leave };
}
