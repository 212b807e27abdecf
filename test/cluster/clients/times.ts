// Reads the times that a node reports for a lock, in milliseconds since 1970.

import type { Site } from "../../support/nodes/node-process.ts";

/** Waits for the first `count` changes of the lock. */
export async function eventTimes({ http }: Site, lock: string, count: number): Promise<number[]> {
  const { body } = await fetch(`${http}/v1/events?lock=${lock}&recent=${count}`);
  let text = "";
  for await (const bytes of body ?? []) {
    text += Buffer.from(bytes).toString();
    const times = [...text.matchAll(/"kind":"(?!present).*?"at_ms":(\d+)\D/g)].map(([, ms]) => Number(ms));
    if (times.length >= count) return times;
  }
  throw new Error(`the watch has ended: ${text}`);
}

export async function grantTime({ http }: Site, lock: string): Promise<number> {
  const text = await (await fetch(`${http}/v1/locks/${lock}`)).text();
  return Number(/"granted_at_ms":(\d+)/.exec(text)?.[1]);
}
