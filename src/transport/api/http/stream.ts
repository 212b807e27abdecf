// An HTTP response as a stream. Its first message begins it, with the status 200. Until then, a failure has its own HTTP
// status.

import { status } from "@grpc/grpc-js";
import type { FastifyReply } from "fastify";
import type { Caller } from "../../security/access.ts";
import type { Meter } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import type { Failure } from "../status-codes.ts";
import { Stream } from "../stream.ts";
import { respondFailure } from "./response.ts";

/** What every route needs. */
export interface RouteContext {
  readonly context: RequestContext;
  readonly meter: Meter;
}

interface Body {
  readonly headers: Readonly<Record<string, string>>;
  /** The last text of a response that fails after it has begun. Without it, the connection is closed. */
  readonly lastText?: (failure: Failure) => string;
}

export class HttpStream extends Stream<RequestContext> {
  readonly caller: Caller;
  protected readonly reply: FastifyReply;
  readonly #body: Body | undefined;

  constructor({ context, meter }: RouteContext, reply: FastifyReply, body?: Body) {
    super(context, meter);
    this.caller = reply.request.caller;
    this.reply = reply;
    this.#body = body;
    reply.raw.on("close", () => this.close(status.CANCELLED));
  }

  write(bytes: Uint8Array, taken?: () => void): void {
    const { raw } = this.reply;
    if (!raw.headersSent)
      this.reply.hijack().raw.writeHead(200, { ...this.#body?.headers, "cache-control": "no-store" });
    raw.write(bytes, taken);
  }

  protected writeEnd(): void {
    this.reply.raw.end();
  }

  protected writeFailure(failure: Failure): void {
    const { raw } = this.reply;
    if (!raw.headersSent) respondFailure(this.reply, failure);
    else if (this.#body?.lastText === undefined) raw.destroy();
    else raw.end(this.#body.lastText(failure));
  }

  protected cut(): void {
    this.reply.raw.destroy();
  }
}
