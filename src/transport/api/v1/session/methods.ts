// The methods of a session. The proto pairs them: a case of a client's message has the request of a method, and a case of
// the server's message has its response.

import type { ClientMessage, ServerMessage } from "../../../generated/lockmgr/v1/lock.ts";
import { messageNamed, methodNamed } from "../../descriptors.ts";
import type { ApiMethod } from "../../requests/method.ts";
import type { NativeMethod } from "../native-methods.ts";

export type ClientPayload = NonNullable<ClientMessage["message"]>;
export type ServerPayload = NonNullable<ServerMessage["message"]>;

/** The cases that concern the session itself, and watches. */
const others = ["hello", "watch", "forget", "ping", "pong"] as const;
export type CallCase = Exclude<ClientPayload["$case"], (typeof others)[number]>;

export interface SessionMethod extends NativeMethod<object, object> {
  /** The case of the response message. */
  readonly response: ServerPayload["$case"];
}

const casesOf = (message: string) => messageNamed(message).fields.filter(({ oneof }) => oneof !== undefined);

export function newSessionMethods(table: Iterable<ApiMethod>): Readonly<Record<CallCase, SessionMethod>> {
  const rows = [...table];
  const responses = casesOf("lockmgr.v1.ServerMessage");
  const methods = casesOf("lockmgr.v1.ClientMessage")
    .filter(({ localName }) => !others.some((other) => other === localName))
    .map((request) => {
      const method = rows.find(({ name }) => methodNamed(name).input === request.message);
      const response = method && responses.find(({ message }) => message === methodNamed(method.name).output);
      if (response === undefined) throw new Error(`the case ${request.name} of a session has no method or no response`);
      return [request.localName, { ...method, response: response.localName }];
    });
  return Object.fromEntries(methods);
}
