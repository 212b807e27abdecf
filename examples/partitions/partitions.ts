// A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md describes. Copy
// sharePartitions into your program. The argument is the number of partitions.

import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect, type Lock, LockError } from "lockmgr";

/**
 * Runs `work` for each partition of this worker's share, until the client closes. `work` must check its lock before
 * each step, and return when the lock is lost or `stop` aborts.
 */
export async function sharePartitions(
  client: Client,
  group: string,
  count: number,
  work: (partition: number, lock: Lock, stop: AbortSignal) => Promise<void>,
): Promise<void> {
  if (!Number.isInteger(count) || count < 1)
    throw new RangeError(`the number of partitions must be an integer of at least 1, not ${count}`);
  const membersLock = `${group}/members`;
  const lockOf = (partition: number) => `${group}/partitions/${partition}`;
  const partitions = new Map(Array.from({ length: count }, (_, partition) => [lockOf(partition), partition]));
  const freeing = ["released", "expired", "revoked", "forced", "available", "unqueued"];
  const members = new Map<number, string>(); // The number of partitions that each member has, by its token.
  const free = new Set<number>();
  const kept = new Map<number, AbortController>(); // Requested or held, and not told to stop.
  const running = new Map<number, Promise<void>>(); // Also those that are stopping.
  const leaving = new AbortController();
  let member: Lock | undefined;
  const hasCode = (error: unknown, ...codes: string[]) => error instanceof LockError && codes.includes(error.code);

  async function watch(): Promise<void> {
    for (;;) {
      members.clear();
      for (const partition of partitions.values()) free.add(partition);
      try {
        for await (const event of client.watch({ prefix: `${group}/` }, { signal: leaving.signal })) {
          const partition = partitions.get(event.lock);
          if (event.kind === "present" || event.kind === "granted") {
            if (event.lock === membersLock) members.set(event.token, event.text);
            if (partition !== undefined) free.delete(partition);
          } else if (freeing.includes(event.kind)) {
            if (event.lock === membersLock) members.delete(event.token);
            if (partition !== undefined) free.add(partition);
          }
        }
        return;
      } catch (error) {
        if (!hasCode(error, "REVISION_GONE")) throw error;
      }
    }
  }

  async function own(partition: number, stop: AbortSignal): Promise<void> {
    let hasBegun = false;
    try {
      await client.withLock(lockOf(partition), { waitMs: 0 }, ({ lock }) => {
        hasBegun = true;
        return work(partition, lock, stop);
      });
    } catch (error) {
      if (!hasBegun && hasCode(error, "LOCKED", "LOCK_DELAYED")) return; // The watch reports when it is free.
      if (!hasCode(error, "LOST", "CLOSED")) console.error(`${lockOf(partition)} failed:`, error);
    }
    await sleep(1_000, undefined, { signal: stop }).catch(() => {}); // Paces the retries.
    if (!hasBegun) free.add(partition); // No event follows a failed request.
  }

  function keepAtMost(share: number): void {
    for (const [partition, stop] of kept) {
      if (kept.size <= share) break;
      kept.delete(partition);
      stop.abort();
    }
  }

  async function balance(): Promise<void> {
    for (;;) {
      await sleep(100, undefined, { signal: leaving.signal });
      if (member === undefined || member.signal.aborted) {
        await member?.release();
        member = await client.acquire(membersLock, { mode: "shared", metadata: `${count}`, signal: leaving.signal });
      }
      const { token } = member;
      if (!members.has(token)) continue; // The watch is behind.
      const older = [...members].filter(([other]) => other < token).map(([, theirs]) => theirs);
      const different = older.find((theirs) => theirs !== `${count}`);
      if (different !== undefined) throw new Error(`the group ${group} has ${different} partitions, not ${count}`);
      const share = Math.ceil((count - older.length) / members.size);
      keepAtMost(share);
      for (const partition of free) {
        if (kept.size >= share) break;
        if (running.has(partition)) continue;
        const stop = new AbortController();
        free.delete(partition);
        kept.set(partition, stop);
        const ended = own(partition, stop.signal).finally(() => {
          kept.delete(partition);
          running.delete(partition);
        });
        running.set(partition, ended);
      }
    }
  }

  const loops = [watch(), balance()];
  try {
    await Promise.race(loops);
  } catch (error) {
    if (!hasCode(error, "CLOSED")) throw error;
  } finally {
    leaving.abort();
    await Promise.allSettled(loops);
    keepAtMost(0);
    await Promise.all([member?.release(), ...running.values()]);
  }
}

async function consume(partition: number, lock: Lock, stop: AbortSignal): Promise<void> {
  console.log(`partition ${partition}: started with token ${lock.token}`);
  while (!lock.signal.aborted && !stop.aborted) {
    // Do one short step of the real work here, and send the token with its writes.
    await sleep(1_000);
  }
  console.log(`partition ${partition}: stopped with token ${lock.token}`);
}

if (import.meta.main) {
  await using client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => client.close());
  await sharePartitions(client, "orders", Number(process.argv[2] ?? 4), consume);
}
