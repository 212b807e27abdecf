// Batches the messages to another thread.

/** Returns a function that collects messages, and passes them on together at the end of the current event-loop step. */
export function newOutbox<Message>(deliver: (messages: readonly Message[]) => void): (message: Message) => void {
  let messages: Message[] = [];
  return (message) => {
    if (messages.length === 0) {
      queueMicrotask(() => {
        const batch = messages;
        messages = [];
        deliver(batch);
      });
    }
    messages.push(message);
  };
}
