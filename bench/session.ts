// A small client for sessions with lockmgr. Many sessions share connections.

import {
  type AcquireRequest,
  type ClientMessage,
  type ServerMessage,
  SessionRequest,
  SessionResponse,
} from "../src/transport/generated/lockmgr/v1/lock.ts";
import { connectGrpc } from "./systems/grpc.ts";
import { shareConnections } from "./systems/socket.ts";

export type ClientPayload = NonNullable<ClientMessage["message"]>;
export type ServerPayload = NonNullable<ServerMessage["message"]>;
type ValueOf<Case extends ServerPayload["$case"]> = Extract<ServerPayload, { $case: Case }>["value"];

/** The callbacks of a call. `queued` can be called several times before `done`. */
export interface Callbacks {
  readonly queued?: () => void;
  readonly done: (result: ServerPayload | Error) => void;
}

export interface Session {
  readonly owner: string;
  readonly lease: bigint;
  readonly send: (message: ClientPayload, callbacks: Callbacks) => void;
  /** Sends a message and resolves with its response, which must be of the given kind. */
  readonly request: <Case extends ServerPayload["$case"]>(
    message: ClientPayload,
    $case: Case,
  ) => Promise<ValueOf<Case>>;
}

const ttlMs = 3_600_000n;
const connect = shareConnections(connectGrpc);
let opened = 0;

/** Opens a session with a new lease. */
export async function openSession(owner: string, address: string): Promise<Session> {
  const calls = new Map<bigint, Callbacks>();
  let last = 0n;
  let batch: ClientMessage[] = [];
  /** Sends all messages of one event-loop turn in one frame. */
  const write = (message: ClientMessage): void => {
    if (batch.push(message) > 1) return;
    process.nextTick(() => {
      stream(SessionRequest.encode({ messages: batch }).finish());
      batch = [];
    });
  };
  const receive = ({ id, message }: ServerMessage): void => {
    if (message === undefined) return;
    if (message.$case === "ping") return write({ id, message: { $case: "pong", value: {} } });
    const call = calls.get(id);
    if (call === undefined) return;
    if (message.$case === "queued") return call.queued?.();
    calls.delete(id);
    call.done(message.$case === "error" ? new Error(message.value.message) : message);
  };
  const stream = connect(address, opened++).open("/lockmgr.v1.LockService/Session", {
    receive: (bytes) => {
      for (const message of SessionResponse.decode(bytes).messages) receive(message);
    },
    end: () => {
      for (const { done } of calls.values()) done(new Error("the session has ended"));
      calls.clear();
    },
  });
  const send: Session["send"] = (message, callbacks) => {
    calls.set(++last, callbacks);
    write({ id: last, message });
  };
  const request: Session["request"] = <Case extends ServerPayload["$case"]>(message: ClientPayload, $case: Case) =>
    new Promise<unknown>((resolve, reject) => {
      send(message, {
        done: (result) => {
          if (result instanceof Error) reject(result);
          else if (result.$case === $case) resolve(result.value);
          else reject(new Error(`expected ${$case}, received ${result.$case}`));
        },
      });
    }) as Promise<ValueOf<Case>>;
  const open = { owner, ttlMs, metadata: "", requestId: "" };
  const hello = { leaseId: 0n, open, afterRevision: 0n };
  const { lease } = await request({ $case: "hello", value: hello }, "welcome");
  if (lease === undefined) throw new Error("a session without a lease");
  return { owner, lease: lease.leaseId, send, request };
}

/** A request for one exclusive lock, which waits if `waitMs` is above 0. */
export const acquireMessage = (
  lock: string,
  { owner, lease }: Pick<Session, "owner" | "lease">,
  waitMs: number,
  requestId = "",
): ClientPayload => {
  const value: AcquireRequest = {
    demands: [{ lock, mode: 1, permits: 0, limit: 0 }],
    owner,
    under: { $case: "leaseId", value: lease },
    waitMs: BigInt(waitMs),
    priority: 0,
    lockDelayMs: 0n,
    holdAtLeastMs: 0n,
    metadata: "",
    context: "",
    requestId,
  };
  return { $case: "acquire", value };
};

export const releaseMessage = (lease: bigint, token: bigint, requestId = ""): ClientPayload => ({
  $case: "release",
  value: { leaseId: lease, token, requestId, lock: "", withoutEvent: true },
});

/** The fencing token of a grant. Throws if the message is not a grant. */
export function tokenOf(message: ServerPayload | Error): bigint {
  if (message instanceof Error) throw message;
  const result = message.$case === "acquired" ? message.value.result : undefined;
  if (result?.$case !== "granted") throw new Error(`not granted: ${result?.$case ?? message.$case}`);
  return result.value.token;
}
