// The codecs of all messages between the actors of a node, from their rows in src/actors/core/messages.ts. Messages to
// another thread are sent as bytes, which costs much less than a copy of every object.

import type { ActorName, Channels } from "../../actors/core/messages.ts";
import * as rows from "../../actors/core/messages.ts";
import { kinds, type Layouts } from "../../actors/formats/fields.ts";
import { type Codec, codecFor, mapValues } from "./schema.ts";

type ChannelCodecs = {
  readonly [From in keyof Channels]: { readonly [To in keyof Channels[From]]: Codec<Channels[From][To]> };
};

/** Sender → receiver → codec. */
export const channelCodecs = mapValues(rows.channelMessages, (receivers: Record<string, Record<string, Layouts>>) =>
  Object.defineProperties({}, mapValues(receivers, onFirstUse)),
) as unknown as ChannelCodecs;

/** A thread derives only the codecs of its own channels. */
function onFirstUse(messages: Record<string, Layouts>): PropertyDescriptor {
  let codec: unknown;
  return { enumerable: true, get: () => (codec ??= codecFor(kinds("message", messages))) };
}

// What also travels between nodes.
export const forwardedRequest = codecFor(rows.untracedRequest);
export const attemptResult = codecFor(rows.attemptResult);
export const regionMessage = codecFor(rows.regionMessage);

/** The codec of a channel whose sender and receiver are known only at run time. */
export const codecOf = (from: ActorName, to: ActorName): Codec<{ readonly type: string }> =>
  (channelCodecs as unknown as Record<string, Record<string, unknown>>)[from]?.[to] as Codec<{ readonly type: string }>;
