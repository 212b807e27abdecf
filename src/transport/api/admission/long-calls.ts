// Limits the calls of a gRPC connection that can last for hours: requests that wait for a lock, and streams. Without a
// limit they would take all streams of HTTP/2, and the client could not renew its lease. A request that is allowed to
// wait often does not. So further calls are rejected only when the limit is reached by calls that stay, and held back until then.

import type { Failure } from "../status-codes.ts";

export interface LongCall {
  /** If not, the call begins even above the limit. */
  readonly mayBeRefused: boolean;
  admitted(): void;
  fail(failure: Failure): void;
}

export interface LongCalls {
  /** Starts or refuses the call, now or soon. */
  readonly add: (connection: object, call: LongCall) => void;
  /** The call has started, and does not end soon. */
  readonly stays: (connection: object, call: LongCall) => void;
  /** How many calls of the connection stay. */
  readonly staying: (connection: object) => number;
  readonly stayingInAll: () => number;
  /** The call has ended. It need not have started. */
  readonly delete: (connection: object, call: LongCall) => void;
}

type OfConnection = Readonly<Record<"held" | "started" | "staying", Set<LongCall>>> & { isAdmitting: boolean };

/** A connection has an eighth more streams than long calls. */
export const streamsFor = (longCallsMax: number): number => longCallsMax + Math.ceil(longCallsMax / 8);

export function newLongCalls(max: number): LongCalls {
  const connections = new WeakMap<object, OfConnection>();
  let stayingInAll = 0;
  const tooMany: Failure = {
    reason: "overloaded",
    message:
      `too many waiting calls and streams on this connection (STREAMS_PER_CONNECTION_MAX is ${max}); ` +
      "use a session, or another connection",
  };
  const admit = (own: OfConnection): void => {
    // A call can end while it starts.
    if (own.isAdmitting) return;
    own.isAdmitting = true;
    const { held, started, staying } = own;
    for (const call of held) {
      const isFull = started.size >= max;
      if (isFull && staying.size < max) break;
      held.delete(call);
      if (isFull) call.fail(tooMany);
      else start(own, call);
    }
    own.isAdmitting = false;
  };
  const start = ({ started }: OfConnection, call: LongCall): void => {
    started.add(call);
    call.admitted();
  };
  return {
    add: (connection, call) => {
      let own = connections.get(connection);
      own ??= { held: new Set(), started: new Set(), staying: new Set(), isAdmitting: false };
      connections.set(connection, own);
      if (!call.mayBeRefused) return start(own, call);
      own.held.add(call);
      admit(own);
    },
    stays: (connection, call) => {
      const own = connections.get(connection);
      if (!own?.started.has(call) || own.staying.has(call)) return;
      stayingInAll += 1;
      own.staying.add(call);
      admit(own);
    },
    staying: (connection) => connections.get(connection)?.staying.size ?? 0,
    stayingInAll: () => stayingInAll,
    delete: (connection, call) => {
      const own = connections.get(connection);
      if (own === undefined) return;
      if (own.staying.has(call)) stayingInAll -= 1;
      for (const calls of [own.held, own.started, own.staying]) calls.delete(call);
      admit(own);
    },
  };
}
