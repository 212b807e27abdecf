// How long the messages of a session may have been on their way. A partition or a paused proxy can deliver them long
// after their client has repeated them elsewhere. The node sees such a delay as a silence. Any later message may belong
// to the same backlog, until the client has answered all pings and so shown that it still uses this stream.

import { between, type Instant, instant } from "../../../../actors/core/scalars.ts";
import type { ClientMessage } from "../../../generated/lockmgr/v1/lock.ts";
import { isLongDelay } from "../../request-context.ts";

export class Delay {
  #heardAt: Instant;
  /** The longest silence since the client has last answered all pings. */
  #silenceMs = 0;
  #unansweredPings = 0;

  constructor(now: Instant) {
    this.#heardAt = now;
  }

  get isLong(): boolean {
    return isLongDelay(this.#silenceMs);
  }

  /** A node that was paused has sent no ping during the silence. */
  get needsPing(): boolean {
    return this.isLong && this.#unansweredPings === 0;
  }

  /** A silence begins here at the earliest. At the hello, a node that had just started may have known no commit index. */
  welcomed(now: Instant): void {
    this.#heardAt = now;
  }

  pinged(): void {
    this.#unansweredPings += 1;
  }

  /** Returns the earliest moment at which the client may have sent these messages. */
  received(messages: readonly ClientMessage[], now: Instant): Instant {
    this.#silenceMs = Math.max(this.#silenceMs, between(this.#heardAt, now));
    this.#heardAt = now;
    if (this.#unansweredPings > 0) {
      const pongs = messages.filter(({ message }) => message?.$case === "pong").length;
      this.#unansweredPings = Math.max(0, this.#unansweredPings - pongs);
      if (this.#unansweredPings === 0) this.#silenceMs = 0;
    }
    return instant(now - this.#silenceMs);
  }
}
