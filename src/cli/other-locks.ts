// A request for several locks stands in the queue of each, and gets all or none. So a lock can be free and still have a
// queue. The cause is then another lock of the first request, which `check`, `waiters` and `top` name.

import type { Client, WaiterInfo } from "../client/index.ts";

/** The service leaves out the locks that the principal may not see. */
export const otherLocksOf = ({ demands }: WaiterInfo, name: string): string[] =>
  demands.map(({ lock }) => lock).filter((lock) => lock !== name);

/** Empty if the queue is empty, or its first request needs only this lock. */
export async function otherLocksOfFirst(client: Client, name: string): Promise<string[]> {
  const [first] = await client.waiters(name, { limit: 1 });
  return first === undefined ? [] : otherLocksOf(first, name);
}
