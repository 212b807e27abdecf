// The behaviour of abusive clients. Each case defines the contents of the node, and then opens connections without
// reading from them, or sends expensive requests. Everything ends with its process.

import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import {
  ListLeasesRequest,
  ListLocksRequest,
  SessionRequest,
  WatchRequest,
} from "../../src/transport/generated/lockmgr/v1/lock.ts";
import { frame } from "../../test/cluster/clients/raw-http2.ts";

export interface Target {
  /** "host:port" */
  readonly grpc: string;
  readonly httpPort: number;
}

export interface Case {
  readonly name: string;
  /** The number of leases (with 4000 bytes of metadata each) and locks that the node contains. */
  readonly leases: number;
  readonly locks: number;
  readonly begin: (target: Target) => void | Promise<void>;
}

const page = { owner: "", pageSize: 1000, pageToken: "" };
const lists = frame(ListLeasesRequest.encode(page).finish());

/** Opens a connection. With a window of 0, the server can send only headers. */
function open({ grpc }: Target, initialWindowSize: number): ClientHttp2Session {
  const session = connectHttp2(`http://${grpc}`, { settings: { initialWindowSize } });
  session.on("error", () => undefined);
  return session;
}

const openMany = (target: Target, count: number, initialWindowSize = 0): ClientHttp2Session[] =>
  Array.from({ length: count }, () => open(target, initialWindowSize));

function call(
  session: ClientHttp2Session,
  method: string,
  headers: Record<string, string> = {},
): ClientHttp2Stream | null {
  if (session.destroyed || session.closed) return null;
  const path = `/lockmgr.v1.LockService/${method}`;
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc", ...headers });
  return stream.on("error", () => undefined).on("data", () => undefined);
}

/** Uses one connection after the other, with a pause in which each can send its requests. */
async function onEach(sessions: readonly ClientHttp2Session[], act: (session: ClientHttp2Session) => void) {
  for (const session of sessions) {
    act(session);
    await pause(10);
  }
}

function times(count: number, act: (at: number) => void): void {
  for (let at = 0; at < count; at += 1) act(at);
}

export const cases: readonly Case[] = [
  {
    name: "lists over gRPC, not read",
    leases: 300,
    locks: 0,
    begin: (target) =>
      onEach(openMany(target, 5), (session) => times(400, () => call(session, "ListLeases")?.end(lists))),
  },
  {
    name: "lists over HTTP, not read",
    leases: 300,
    locks: 0,
    begin: ({ httpPort }) =>
      times(500, () => {
        const socket = connect(httpPort, "127.0.0.1").on("error", () => undefined);
        socket.pause();
        socket.write("GET /v1/leases?page_size=1000 HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(4));
      }),
  },
  {
    name: "lists in sessions, not read",
    leases: 300,
    locks: 0,
    begin: (target) => {
      const session = open(target, 0);
      const opening = { owner: "abuse", ttlMs: 60_000n, metadata: "", requestId: "" };
      const hello = { $case: "hello", value: { leaseId: 0n, open: opening, afterRevision: 0n } } as const;
      const requests = Array.from({ length: 40 }, () => ({ $case: "listLeases", value: page }) as const);
      const messages = [hello, ...requests].map((message, at) => ({ id: BigInt(at + 1), message }));
      times(60, () => call(session, "Session")?.write(frame(SessionRequest.encode({ messages }).finish())));
    },
  },
  {
    name: "events over HTTP, not read",
    leases: 0,
    locks: 5_000,
    begin: ({ httpPort }) =>
      times(60, () => {
        const socket = connect(httpPort, "127.0.0.1").on("error", () => undefined);
        socket.pause();
        socket.write("GET /v1/events?prefix= HTTP/1.1\r\nhost: localhost\r\n\r\n");
      }),
  },
  {
    name: "scans that find nothing",
    leases: 0,
    locks: 20_000,
    begin: async (target) => {
      const request = { prefix: "", owner: "nobody", leaseId: 0n, minAgeMs: 0n, pageSize: 1000, pageToken: "" };
      const bytes = frame(ListLocksRequest.encode(request).finish());
      const session = open(target, 65_535);
      const scan = (): void => void call(session, "ListLocks")?.on("close", scan).end(bytes);
      times(200, scan);
    },
  },
  {
    name: "bodies that do not end",
    leases: 0,
    locks: 0,
    begin: (target) => {
      const begun = frame(Buffer.alloc(64_000)).subarray(0, 60_000);
      return onEach(openMany(target, 20), (session) => times(1_000, () => call(session, "ListLeases")?.write(begun)));
    },
  },
  {
    name: "headers, and no body",
    leases: 0,
    locks: 0,
    begin: (target) =>
      onEach(openMany(target, 4), (session) =>
        times(4_000, (at) => call(session, "ListLeases", { "x-much": `${at}${"x".repeat(12_000)}` })),
      ),
  },
  {
    name: "3000 watches of everything",
    leases: 0,
    locks: 0,
    begin: (target) => {
      const request = { what: { $case: "prefix", value: "" }, afterRevision: 0n } as const;
      const bytes = frame(WatchRequest.encode(request).finish());
      return onEach(openMany(target, 10, 65_535), (session) => times(300, () => call(session, "Watch")?.end(bytes)));
    },
  },
];
