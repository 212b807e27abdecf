// A stream without a socket: what it writes goes to callbacks.

import type { Meter } from "../../../../src/transport/api/metrics.ts";
import type { Failure } from "../../../../src/transport/api/status-codes.ts";
import { type DuplexStream, Stream, type StreamContext } from "../../../../src/transport/api/stream.ts";
import type { Caller } from "../../../../src/transport/security/access.ts";

interface Pipe {
  readonly caller: Caller;
  readonly send: (bytes: Uint8Array, taken?: () => void) => void;
  readonly end: () => void;
  readonly fail: (failure: Failure) => void;
  readonly cut: () => void;
  readonly pause?: () => void;
  readonly resume?: () => void;
}

export class PipedStream extends Stream implements DuplexStream {
  readonly caller: Caller;
  readonly #pipe: Pipe;

  constructor(context: StreamContext, pipe: Pipe, meter: Meter | null = null) {
    super(context, meter);
    this.caller = pipe.caller;
    this.#pipe = pipe;
  }

  write(bytes: Uint8Array, taken?: () => void): void {
    this.#pipe.send(bytes, taken);
  }

  protected writeEnd(): void {
    this.#pipe.end();
  }

  protected writeFailure(failure: Failure): void {
    this.#pipe.fail(failure);
  }

  protected cut(): void {
    this.#pipe.cut();
  }

  left(): number {
    return Number.POSITIVE_INFINITY;
  }

  pause(): void {
    this.#pipe.pause?.();
  }

  resume(): void {
    this.#pipe.resume?.();
  }
}
