// What happens to a message between threads: it is encoded, and the receiver decodes it. That is the real thing.
// `copyPlain` is faster, and rejects everything except plain data. Freezing is cheaper still: an actor that changes a
// message after it was sent then throws. Most runs test other things and share the messages.

import { isDeepStrictEqual } from "node:util";
import type { ActorName } from "../../../../src/actors/core/messages.ts";
import { codecOf } from "../../../../src/host/codec/channels.ts";
import { decode, encode } from "../../../../src/host/codec/schema.ts";
import { Violation } from "../checkers/observer.ts";

/** How messages pass between the actors of a node. */
export type Copying = "encoded" | "plain" | "frozen" | "shared";

/**
 * A deep copy of plain data. Throws on functions, class instances and everything else that a message must not contain.
 */
export function copyPlain<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null) {
    if (typeof value === "function" || typeof value === "symbol") throw new TypeError("a message contains a function");
    return value;
  }
  if (Array.isArray(value)) {
    const copy = new Array(value.length);
    for (let at = 0; at < value.length; at += 1) copy[at] = copyPlain(value[at]);
    return copy as Value;
  }
  if (value instanceof Uint8Array) return new Uint8Array(value) as Value;
  if (Object.getPrototypeOf(value) !== Object.prototype) throw new TypeError("a message contains more than plain data");
  const copy: Record<string, unknown> = {};
  for (const key in value) copy[key] = copyPlain(value[key]);
  return copy as Value;
}

/** Freezes plain data recursively. Throws on everything that a message must not contain. */
function freezePlain<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null) {
    if (typeof value === "function" || typeof value === "symbol") throw new TypeError("a message contains a function");
    return value;
  }
  if (Object.isFrozen(value)) return value;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at += 1) freezePlain(value[at]);
    return Object.freeze(value);
  }
  // Typed arrays cannot be frozen, so they are copied.
  if (value instanceof Uint8Array) return new Uint8Array(value) as Value;
  if (Object.getPrototypeOf(value) !== Object.prototype) throw new TypeError("a message contains more than plain data");
  for (const key in value) freezePlain(value[key]);
  return Object.freeze(value);
}

/** What the receiver gets of a message from another actor. */
export function copyMessage<Message>(
  message: Message,
  { copying, from, to }: { readonly copying: Copying; readonly from: ActorName; readonly to: ActorName },
): Message {
  if (copying === "shared") return message;
  if (copying === "frozen") return freezePlain(message);
  return copying === "plain" ? copyPlain(message) : throughChannel(message, from, to);
}

/** The message after it was encoded and decoded as between threads. It must be equal. */
function throughChannel<Message>(message: Message, from: ActorName, to: ActorName): Message {
  const codec = codecOf(from, to) as unknown as Parameters<typeof encode<Message>>[0];
  const copy = decode(codec, encode(codec, message), `${from} → ${to}`);
  if (isDeepStrictEqual(copy, message)) return copy;
  throw new Violation(`a message is unchanged between threads: ${from} → ${to}: ${JSON.stringify(message)}`);
}
