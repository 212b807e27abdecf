// The routes whose response is a stream: watches as Server-Sent Events, and backups as a file to download.

import type { FastifyRequest } from "fastify";
import type { WatchOptions } from "../../../actors/formats/operations.ts";
import type { WatchResponse } from "../../generated/lockmgr/v1/lock.ts";
import { methodNamed } from "../descriptors.ts";
import type { RejectedRequest } from "../requests/method.ts";
import type { Failure } from "../status-codes.ts";
import { serveBackup } from "../v1/backup.ts";
import { revisionAfter } from "../v1/conversions.ts";
import { leaders, locks, serveWatch, type WatchKind } from "../v1/watch-stream.ts";
import type { Serve } from "./call.ts";
import { type Message, writeMessage } from "./message-json.ts";
import { failureBody } from "./response.ts";
import type { NativeRoute } from "./routes.ts";
import { HttpStream, type RouteContext } from "./stream.ts";

/** If a backup fails after its first bytes, the connection is closed, which marks the file as incomplete. */
export const serveFile =
  (route: RouteContext): Serve =>
  (reply) =>
    serveBackup(route.context, new HttpStream(route, reply, file), (part) => part);

const file = { headers: { "content-type": "application/octet-stream" } };

/** How long a client waits before it reconnects, in milliseconds. */
const retryField = "retry: 1000\n\n";

interface EventPage {
  readonly revision: bigint;
}

const events = {
  // Proxies must not buffer the events.
  headers: { "content-type": "text/event-stream; charset=utf-8", "x-accel-buffering": "no" },
  lastText: (failure: Failure): string => `event: over\ndata: ${failureBody(failure)}\n\n`,
};

/**
 * The id of a message is the revision up to which the client has all events, so a client that reconnects with
 * `Last-Event-ID` misses nothing. The response begins with the first page, so a watch can fail with an HTTP status.
 */
export function serveEvents({ call: name }: NativeRoute, route: RouteContext, keepaliveMs: number): Serve {
  // The request is decoded by the schema of the same call, so its type is right.
  const kind = (name.endsWith("/Observe") ? leaders : locks) as unknown as WatchKind<Message, EventPage>;
  const schema = methodNamed(name).output;
  const toEvent = (page: EventPage): string => `id: ${page.revision}\ndata: ${writeMessage(page, schema)}\n\n`;
  return (reply, message) => {
    const stream = new HttpStream(route, reply, events);
    const options = watchOptionsOf(kind, message, reply.request);
    if ("type" in options) return stream.fail(options);
    // An EventSource never reconnects after a status other than 200, so it gets this refusal in an `over` message.
    if (route.context.cutOff.failure() !== null && asksForEvents(reply.request)) stream.send(Buffer.from(retryField));
    const toMessages = kind.newConverter(options);
    /** That of the previous page. */
    let revision: bigint | null = null;
    const encode = (page: WatchResponse): Uint8Array[] => {
      const head = revision === null ? retryField : "";
      // If there is nothing new, a comment shows that the stream is alive.
      const isNew = page.events.length > 0 || page.revision !== revision;
      const text = head + (isNew ? toMessages(page).map(toEvent).join("") : ": \n\n");
      ({ revision } = page);
      return text === "" ? [] : [Buffer.from(text)];
    };
    serveWatch(route.context, stream, { options, keepaliveMs, encode });
  };
}

const asksForEvents = (request: FastifyRequest): boolean =>
  /\btext\/event-stream\b/i.test(request.headers.accept ?? "");

/** The watch that the address describes, resumed after the client's `Last-Event-ID`. */
function watchOptionsOf(
  { toOptions }: WatchKind<Message, EventPage>,
  message: Message,
  request: FastifyRequest,
): WatchOptions | RejectedRequest {
  // Without a lock, lease or prefix in the address, all locks are watched.
  const all = "what" in message && message.what === undefined ? { what: { $case: "prefix", value: "" } } : {};
  const options = toOptions({ ...message, ...all });
  const last = String(request.headers["last-event-id"] ?? "");
  if ("type" in options || last === "") return options;
  return /^\d+$/.test(last) && Number.isSafeInteger(Number(last))
    ? { ...options, after: revisionAfter(BigInt(last)) }
    : { type: "rejected", reason: "invalid", message: "invalid Last-Event-ID: not the id of an event" };
}
