// Serves a call of the native interface over HTTP. If the request waits in its queues, the response is delayed for up
// to 55 s (long polling), because proxies close slower ones, or for as long as the client prefers. Then the client gets
// the status 202 and its queue position. The request keeps its position; the client repeats it with the same request
// id.

import { randomUUID } from "node:crypto";
import type { DescMessage } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import type { FastifyReply } from "fastify";
import type { Result } from "../../../actors/formats/operations.ts";
import type { CampaignResponse } from "../../generated/lockmgr/v1/election.ts";
import type { AcquireResponse } from "../../generated/lockmgr/v1/lock.ts";
import { methodNamed } from "../descriptors.ts";
import { errorMessage } from "../error-messages.ts";
import type { Queued } from "../requests/calls.ts";
import type { ApiMethod } from "../requests/method.ts";
import { Request, type Responder } from "../requests/request.ts";
import { type Failure, isFailure } from "../status-codes.ts";
import { toQueued } from "../v1/messages.ts";
import { lockOf } from "../v1/native-methods.ts";
import { type Message, writeMessage } from "./message-json.ts";
import { respond, respondAcquired, respondQueued } from "./response.ts";
import type { NativeRoute } from "./routes.ts";
import { HttpStream, type RouteContext } from "./stream.ts";

/** How long the response to a waiting request is delayed. */
const holdMsMax = 55_000;

/** Gets the decoded request, and its size in bytes. */
export type Serve = (reply: FastifyReply, message: Message, size: number) => void;

interface Route extends RouteContext, Pick<NativeRoute, "style" | "single"> {
  readonly method: ApiMethod;
  readonly output: DescMessage;
}

/** Serves a route that has one response. fastify sends it, and server.ts counts its bytes. */
export function serveCall({ call, style, single }: NativeRoute, method: ApiMethod, options: RouteContext): Serve {
  const route = { ...options, style, single, method, output: methodNamed(call).output };
  return (reply, message, size) => new HttpCall(route, reply).run(message, size);
}

class HttpCall extends HttpStream implements Responder<object> {
  readonly #route: Route;
  /** How long the response is delayed; null if the request may not wait. */
  #holdMs: number | null = null;
  #hasHeld = false;
  #queued: Queued | null = null;

  constructor(route: Route, reply: FastifyReply) {
    super(route, reply);
    this.#route = route;
  }

  run(message: Message, size: number): void {
    const { method } = this.#route;
    const { headers } = this.reply.request;
    if (method.wait(message) > 0) this.#holdMs = Math.min(holdMsMax, preferredMs(headers.prefer));
    // The client needs a request id to find its waiting request again.
    const hasSecretId = this.#holdMs !== null && message.requestId === "";
    const input = hasSecretId ? { ...message, requestId: randomUUID() } : message;
    const arrival = { input, size, receivedAt: this.startedAt, headers, hasSecretId };
    const request = new Request(this.context, method, this, arrival);
    this.call = request.call;
    request.begin();
    if (this.#holdMs === null || !this.isOpen) return;
    const hold = setTimeout(() => {
      this.#hasHeld = true;
      this.#respondIfHeld(request);
    }, this.#holdMs);
    this.onClose = () => clearTimeout(hold);
    this.endAtStop();
  }

  left(): number {
    return this.#holdMs === null ? Number.POSITIVE_INFINITY : this.#holdMs + this.context.settings.requestMsMax;
  }

  onQueued(queued: Queued, request: Request): void {
    this.queued();
    this.#queued = queued;
    this.#respondIfHeld(request);
  }

  #respondIfHeld(request: Request): void {
    if (!this.#hasHeld || this.#queued === null || !this.isOpen) return;
    request.isUnnamed = false;
    this.close(status.OK);
    const { reply } = this;
    respondQueued(reply, toQueued(this.#queued), reply.request.url, String((request.input as Message).requestId));
  }

  onResponse(response: object | Failure, { input }: Request, result: Result | null): void {
    const { style, output } = this.#route;
    if (isFailure(response)) return this.fail(forRoute(this.#route, response));
    if (style === "acquired") {
      const problem =
        result === null ? "" : errorMessage(result, lockOf(input as Message), this.context.clusterStatus());
      return void this.close(respondAcquired(this.reply, acquired(response), problem));
    }
    respond(this.reply, 200, writeMessage(response, output));
    this.close(status.OK);
  }
}

/** A campaign has the same result as the acquisition of a lock. */
function acquired(response: object): AcquireResponse {
  const { result } = response as AcquireResponse | CampaignResponse;
  return result !== undefined && "result" in result ? result : (response as AcquireResponse);
}

/** The route for a single lock has the fields of its demand in the request itself. */
const forRoute = ({ single }: Route, failure: Failure): Failure =>
  single ? { ...failure, message: failure.message.replace(/^invalid demands\[0\]\./, "invalid ") } : failure;

/** The `wait` of a `Prefer` header (RFC 7240), in milliseconds. */
function preferredMs(header: string | readonly string[] | undefined): number {
  const seconds = /(?:^|[,;\s])wait\s*=\s*"?(\d+)/i.exec(String(header ?? ""))?.[1];
  return seconds === undefined ? Number.POSITIVE_INFINITY : Number(seconds) * 1000;
}
