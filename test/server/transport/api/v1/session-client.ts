// A session client for tests: sends messages with increasing ids, and waits for the messages with the same ids.

import type { ClientDuplexStream, ServiceError } from "@grpc/grpc-js";
import type {
  ClientMessage,
  LockServiceClient,
  ServerMessage,
  SessionRequest,
  SessionResponse,
} from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";

export type ClientPayload = NonNullable<ClientMessage["message"]>;
export type ServerPayload = NonNullable<ServerMessage["message"]>;
export type ServerValue<Case extends ServerPayload["$case"]> = Extract<ServerPayload, { $case: Case }>["value"];

export interface SessionClient {
  readonly stream: ClientDuplexStream<SessionRequest, SessionResponse>;
  /** Sends the messages in one frame, and returns their ids. */
  readonly say: (...payloads: readonly ClientPayload[]) => readonly bigint[];
  /** Waits for the next message of this kind with this id. */
  readonly hear: <Case extends ServerPayload["$case"]>(id: bigint, $case: Case) => Promise<ServerValue<Case>>;
  /** Waits for the next message with this id, whatever it is. */
  readonly next: (id: bigint) => Promise<ServerPayload>;
  /** Sends a message, and waits for the response of this kind. */
  readonly ask: <Case extends ServerPayload["$case"]>(
    payload: ClientPayload,
    $case: Case,
  ) => Promise<ServerValue<Case>>;
  /** How many messages each frame had. */
  readonly frames: number[];
  readonly messages: ServerMessage[];
  /** The error that ended the stream; null if there was none. */
  readonly ended: Promise<ServiceError | null>;
}

export function openSession(stub: LockServiceClient): SessionClient {
  const stream = stub.session();
  const messages: ServerMessage[] = [];
  const frames: number[] = [];
  const taken = new Set<ServerMessage>();
  const waiting = new Set<() => boolean>();
  let failure: ServiceError | null = null;
  let last = 0n;
  const ended = new Promise<ServiceError | null>((resolve) => {
    stream.on("error", (error: ServiceError) => {
      failure = error;
      resolve(error);
      for (const check of [...waiting]) check();
    });
    stream.on("end", () => setImmediate(() => resolve(failure)));
  });
  stream.on("data", (response: SessionResponse) => {
    frames.push(response.messages.length);
    messages.push(...response.messages);
    for (const check of [...waiting]) check();
  });
  const say: SessionClient["say"] = (...payloads) => {
    const numbered = payloads.map((message) => ({ id: ++last, message }));
    stream.write({ messages: numbered });
    return numbered.map(({ id }) => id);
  };
  /** Waits for a message that was not returned before. */
  const take = (matches: (message: ServerMessage) => boolean): Promise<ServerPayload> =>
    new Promise((resolve, reject) => {
      const check = (): boolean => {
        const found = messages.find((message) => !taken.has(message) && matches(message));
        if (found === undefined && failure === null) return false;
        waiting.delete(check);
        if (found?.message === undefined) reject(failure);
        else {
          taken.add(found);
          resolve(found.message);
        }
        return true;
      };
      if (!check()) waiting.add(check);
    });
  const hear: SessionClient["hear"] = async <Case extends ServerPayload["$case"]>(id: bigint, $case: Case) => {
    const kinds: readonly (string | undefined)[] = [$case, "error"];
    const found = await take((message) => message.id === id && kinds.includes(message.message?.$case));
    if (found.$case !== $case) throw new Error(JSON.stringify(found.value));
    return found.value as ServerValue<Case>;
  };
  return {
    stream,
    say,
    hear,
    next: (id) => take((message) => message.id === id),
    ask: (payload, $case) => hear(say(payload)[0] as bigint, $case),
    frames,
    messages,
    ended,
  };
}
