// Parses a stream of Server-Sent Events. The browser's own EventSource cannot send an Authorization header.

import type { LockEvent } from "./responses.ts";

/** The events of all complete messages in `text`, and the beginning of the next message. */
export function parseEvents(text: string): { readonly events: LockEvent[]; readonly rest: string } {
  const messages = text.split("\n\n");
  const rest = messages.pop() as string;
  const events = messages.flatMap((message): LockEvent[] => {
    // Lines are split by hand: in a regular expression, U+2028 in a name would also end a line.
    const line = message.split("\n").find((each) => each.startsWith("data: "));
    // The last message of a stream has the reason for its end instead of events.
    return line === undefined ? [] : (JSON.parse(line.slice("data: ".length)).events ?? []);
  });
  return { events, rest };
}
