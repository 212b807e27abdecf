// The messages of a session that have not been handled yet. They are handled in slices, because a small compressed
// request can contain tens of thousands.

import type { ClientMessage } from "../../../generated/lockmgr/v1/lock.ts";
import type { Admission } from "../../admission/admission.ts";

/** How many messages of a session are handled before others have their turn. */
const messagesPerSlice = 16;
/** What a message takes in memory while it waits. */
const messageBytes = 200;

interface Inbox {
  readonly add: (messages: readonly ClientMessage[], size: number) => void;
  /** Handles messages until all are handled or the session must wait. Call it when it need not wait any more. */
  readonly proceed: () => void;
  readonly isEmpty: () => boolean;
  readonly clear: () => void;
}

interface InboxOptions {
  /** `size` is the share of the message in the size of its request. */
  readonly handle: (message: ClientMessage, size: number) => void;
  readonly mustWait: () => boolean;
  /** Called after each slice. */
  readonly onSlice: () => void;
  /** Called if the connection stores more than its share. */
  readonly onOverflow: () => void;
}

export function newInbox(
  admission: Pick<Admission, "begins" | "unfinished">,
  connection: object,
  { handle, mustWait, onSlice, onOverflow }: InboxOptions,
): Inbox {
  /** The messages of each request. Those of the first one before `next` are handled. */
  let requests: { readonly messages: readonly ClientMessage[]; readonly share: number }[] = [];
  let next = 0;
  let waiting = 0;
  let isScheduled = false;
  let storedBytes = 0;

  const countStored = (): void => {
    const bytes = waiting * messageBytes;
    if (bytes === storedBytes) return;
    admission.unfinished.count(connection, bytes - storedBytes);
    storedBytes = bytes;
    if (bytes > 0 && !admission.unfinished.allows(connection, 0)) onOverflow();
  };
  const clear = (): void => {
    requests = [];
    next = 0;
    waiting = 0;
    countStored();
  };
  const proceed = (): void => {
    if (isScheduled) return;
    for (let handled = 0; waiting > 0 && !mustWait(); handled += 1) {
      if (handled === messagesPerSlice) {
        isScheduled = true;
        admission.begins.run(connection, () => {
          isScheduled = false;
          proceed();
        });
        break;
      }
      const { messages, share } = requests[0] as (typeof requests)[number];
      const message = messages[next++] as ClientMessage;
      waiting -= 1;
      if (next === messages.length) {
        requests.shift();
        next = 0;
      }
      handle(message, share);
    }
    countStored();
    onSlice();
  };
  return {
    add: (messages, size) => {
      if (messages.length > 0) requests.push({ messages, share: Math.ceil(size / messages.length) });
      waiting += messages.length;
      proceed();
    },
    proceed,
    isEmpty: () => waiting === 0,
    clear,
  };
}
