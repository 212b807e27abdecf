// A queue with removal at the front in constant time. A Map is no substitute: V8 keeps the holes that deletions leave
// and skips them at every access to the first key, so that a Map used as a queue has quadratic cost.

/** Oldest first. Change it only through the functions of this file. */
export interface Fifo<Item> {
  /** Removed items remain as holes until there are more holes than items. */
  items: (Item | undefined)[];
  /** The index of the oldest item. */
  head: number;
}

/** With fewer holes than this, the items are not moved. */
const holesMin = 1024;

export const emptyFifo = <Item>(): Fifo<Item> => ({ items: [], head: 0 });

export const fifoSize = <Item>(fifo: Fifo<Item>): number => fifo.items.length - fifo.head;

/** The item at a position, counted from 0 for the oldest. */
export const itemOf = <Item>({ items, head }: Fifo<Item>, position: number): Item | undefined => items[head + position];

export const pushLast = <Item>(fifo: Fifo<Item>, item: Item): void => {
  fifo.items.push(item);
};

export const oldest = <Item>(fifo: Fifo<Item>): Item | undefined => fifo.items[fifo.head];

/** Removes the oldest item. Each item is moved at most once on average. */
export function dropOldest<Item>(fifo: Fifo<Item>): void {
  // Most queues hold one item at a time, and then keep using the same slot.
  if (fifoSize(fifo) === 1) return void fifo.items.pop();
  fifo.items[fifo.head] = undefined;
  fifo.head += 1;
  if (fifo.head < holesMin || fifo.head * 2 < fifo.items.length) return;
  fifo.items = fifo.items.slice(fifo.head);
  fifo.head = 0;
}

/** Removes and returns all items, oldest first. */
export function takeAll<Item>(fifo: Fifo<Item>): Item[] {
  const items = fifo.items.slice(fifo.head) as Item[];
  fifo.items = [];
  fifo.head = 0;
  return items;
}
