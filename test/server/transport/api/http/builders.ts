// Helpers for tests of the native interface over HTTP: JSON requests and event streams.

import { request as httpRequest, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import type { CallId, ClientsToGateway } from "../../../../../src/actors/core/messages.ts";
import { fencingToken, leaseId, logIndex, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Blocker, GrantView, LockEvent, Operation } from "../../../../../src/actors/formats/operations.ts";
import { holder, type TestServer } from "../scripted-gateway.ts";

export interface HttpResult {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  // biome-ignore lint/suspicious/noExplicitAny: tests compare it.
  readonly json: any;
}

/** Sends a request with a JSON body, and waits for the whole response. `route`: "GET /path". */
export function requestJson(
  server: TestServer,
  route: string,
  body?: object | string,
  headers: Record<string, string> = {},
): Promise<HttpResult> {
  const sent = body === undefined || typeof body === "string" ? body : JSON.stringify(body);
  return new Promise((resolve, reject) => {
    open(server, route, headers, sent)
      .then((response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk) => chunks.push(chunk));
        response.on("error", reject);
        response.on("end", () => {
          const text = Buffer.concat(chunks).toString("utf8");
          const isJson = String(response.headers["content-type"]).startsWith("application/json");
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            text,
            json: isJson ? JSON.parse(text) : null,
          });
        });
      })
      .catch(reject);
  });
}

/** Sends a request. Resolves when the response begins. */
export function open(
  server: Pick<TestServer, "httpPort">,
  route: string,
  headers: Record<string, string> = {},
  body?: string,
  signal?: AbortSignal,
): Promise<IncomingMessage> {
  const space = route.indexOf(" ");
  const [method, path] = [route.slice(0, space), route.slice(space + 1)];
  const length = body === undefined ? {} : { "content-length": String(Buffer.byteLength(body)) };
  return new Promise((resolve, reject) => {
    const outgoing = httpRequest(
      {
        host: "127.0.0.1",
        port: server.httpPort,
        method,
        path,
        headers: { ...length, ...headers },
        agent: false,
        signal,
      },
      resolve,
    );
    outgoing.on("error", reject);
    outgoing.end(body);
  });
}

/** Reads a stream until its text matches. */
export function until(response: IncomingMessage, pattern: RegExp): Promise<string> {
  response.setEncoding("utf8");
  let text = "";
  return new Promise((resolve, reject) => {
    const look = (chunk: string): void => {
      text += chunk;
      if (!pattern.test(text)) return;
      response.off("data", look);
      response.pause();
      resolve(text);
    };
    response.on("data", look);
    response.on("end", () => reject(new Error(`the stream has ended: ${text}`)));
    response.resume();
  });
}

type Watch = Extract<ClientsToGateway, { type: "watch" }>;
/** The last watch that reached the gateway. */
const lastWatch = (server: TestServer): Watch =>
  server.messages.filter((message) => message.type === "watch").at(-1) as Watch;

/** Opens a watch. Resolves when the gateway has received it. */
export async function watch(
  server: TestServer,
  path: string,
  headers: Record<string, string> = {},
): Promise<{ readonly message: Watch; readonly response: Promise<IncomingMessage> }> {
  const before = server.messages.length;
  const response = open(server, `GET ${path}`, headers);
  await server.until((messages) => messages.slice(before).some(({ type }) => type === "watch"));
  return { message: lastWatch(server), response };
}

export const sendEvents = (server: TestServer, call: CallId, revision: number, events: readonly LockEvent[]): void =>
  server.actor.receive({ type: "watched", call, revision: logIndex(revision), events });

export const lockEvent = (changes: Partial<LockEvent> = {}): LockEvent => ({
  revision: logIndex(5),
  kind: "granted",
  lock: "a",
  owner: "me",
  lease: leaseId(7),
  token: fencingToken(42),
  text: "",
  span: millis(0),
  queue: 0,
  ...changes,
});

export const blocker = (changes: Partial<Blocker> = {}): Blocker => ({
  lock: "a",
  holder,
  metadata: "host=x",
  delayed: null,
  delayedBy: null,
  queue: 2,
  ...changes,
});

export const grantView: GrantView = {
  ...holder,
  mode: "exclusive",
  permits: 1,
  limit: 0,
  context: "",
  delay: millis(0),
  metadata: "host=x",
  yielding: null,
};

export type AcquireAll = Extract<Operation, { type: "acquireAll" }>;
export const granted = {
  type: "granted",
  lease: leaseId(7),
  token: fencingToken(43),
  ttl: millis(10_000),
} as const;
