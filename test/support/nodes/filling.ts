// Fills the memory of a node as a large installation does: with hosts that each follow an election.

import { readdirSync, readFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";
import { ElectionServiceService } from "../../../src/transport/generated/lockmgr/v1/election.ts";
import type { NodeProcess } from "./node-process.ts";

const { observe } = ElectionServiceService;
const observation = observe.requestSerialize({ ...observe.requestDeserialize(Buffer.alloc(0)), election: "config" });
const hostsMax = 12_000;

const mebibytesOf = (pid: number, field: string): number =>
  Number(new RegExp(`^${field}:\\s*(\\d+)`, "m").exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1]) / 1024;

/** The resident memory of the node's own process, without mapped files. It needs Linux. */
export const anonymousMebibytes = ({ pid }: NodeProcess): number => mebibytesOf(pid, "RssAnon");

/** Its peak, plus that of the process that writes the history, which shares the limit of a container. */
export function peakMebibytes({ pid }: NodeProcess): number {
  const childrenOf = (thread: string) => readFileSync(`/proc/${pid}/task/${thread}/children`, "latin1").split(" ");
  const children = readdirSync(`/proc/${pid}/task`).flatMap(childrenOf).filter(Boolean).map(Number);
  return [pid, ...children].reduce((sum, each) => sum + mebibytesOf(each, "VmHWM") - mebibytesOf(each, "RssFile"), 0);
}

/** Resolves with null at the first response, or with the error. grpc-js would need far more memory for each host. */
export function rawCall(host: ClientHttp2Session, path: string, body: Buffer): Promise<string | null> {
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
    const errors = await Promise.all(more.map((host) => rawCall(host, observe.path, observation)));
    refusal = errors.find((error) => error !== null) ?? null;
  }
  const leave = (): void => {
    for (const host of hosts) host.destroy();
  };
  return { refusal, leave };
}
