// Batches the messages to another thread.

/**
 * Returns a function that collects messages, and passes them on together at the end of the current event-loop step.
 * A batch of `batchMax` messages leaves sooner, so that the other thread works on it while this one fills the next.
 */
export function newOutbox<Message>(
  deliver: (messages: readonly Message[]) => void,
  batchMax = Number.POSITIVE_INFINITY,
): (message: Message) => void {
  let messages: Message[] = [];
  return (message) => {
    if (messages.length === 0) {
      queueMicrotask(() => {
        const batch = messages;
        messages = [];
        deliver(batch);
      });
    } else if (messages.length === batchMax) {
      deliver(messages);
      messages = [];
    }
    messages.push(message);
  };
}
