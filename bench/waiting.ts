// `npm run bench -- waiting`: measures the memory that held locks and waiting requests need, and the time from the
// release of a lock to its next grant. Every lock has one holder and one waiting request.

import { setTimeout as pause } from "node:timers/promises";
import { at, startCluster } from "../test/support/nodes/cluster.ts";
import { memoryBytes } from "./machine.ts";
import { executable, prepareRuntime } from "./runtime.ts";
import { acquireMessage, openSession, releaseMessage, type ServerPayload, type Session, tokenOf } from "./session.ts";
import { percentile } from "./statistics.ts";
import { grouped, span } from "./table.ts";

const waitMs = 3_600_000;
/** Calls per session. The limit of the service is 10 000. */
const perSession = 5_000;
/** How many calls of a session may wait for their first response. */
const windowOf = 200;
const handovers = 200;
const settleMs = 5_000;

const counts = process.argv.slice(2).filter((arg) => arg !== "waiting");
if (counts.some((count) => !(Number(count) >= handovers))) {
  console.log(
    `npm run bench -- waiting [LOCKS…]    numbers of locks, at least ${handovers} (default: 1000 10000 100000)`,
  );
  process.exit(64);
}
await prepareRuntime();
const columns = ["idle", "held", "waited for", "per lock", "per waiter", "acquiring", "queueing", "next p50", "p99"];
const line = (cells: readonly string[]) => console.log(cells.map((cell) => cell.padStart(11)).join(""));
line(["locks", ...columns]);
for (const count of counts.length > 0 ? counts.map(Number) : [1_000, 10_000, 100_000]) {
  line([grouped(count), ...(await measure(count))]);
}

async function measure(locks: number): Promise<string[]> {
  const cluster = await startCluster({ size: 1, executable, env: { LOG_LEVEL: "warn" } });
  try {
    const [address, pid] = [at(cluster.sites, 0).grpc, at(cluster.nodes, 0).pid];
    const [holder, waiter] = [await openSession("holder", address), await openSession("waiter", address)];
    const sessions: Session[] = [];
    while (sessions.length * perSession < locks + perSession) sessions.push(await openSession("sender", address));
    const tokens: bigint[] = [];
    const turns: Promise<bigint>[] = [];
    // V8 frees the garbage of the start only after some seconds.
    await pause(2 * settleMs);
    const idle = await memoryOf(pid);
    const acquiringMs = await overAll(sessions, locks, async (session, number) => {
      const value = await session.request(acquireMessage(`resource/${number}`, holder, 0), "acquired");
      tokens[number] = tokenOf({ $case: "acquired", value });
    });
    const held = await memoryOf(pid);
    const queueingMs = await overAll(sessions, locks, (session, number) => enqueue(session, { waiter, number, turns }));
    const waiting = await memoryOf(pid);
    const spans: number[] = [];
    for (let number = 0; number < handovers; number += 1) {
      const startedAt = performance.now();
      const released = holder.request(releaseMessage(holder.lease, at(tokens, number)), "released");
      await at(turns, number);
      spans.push(performance.now() - startedAt);
      await released;
    }
    spans.sort((one, other) => one - other);
    const megabytes = [idle, held, waiting].map((bytes) => `${grouped(bytes / 1e6)} MB`);
    const bytesEach = [held - idle, waiting - held].map((bytes) => `${grouped(bytes / locks)} B`);
    const times = [acquiringMs, queueingMs, percentile(spans, 0.5), percentile(spans, 0.99)].map(span);
    return [...megabytes, ...bytesEach, ...times];
  } finally {
    await cluster.stop();
  }
}

/** The memory of a node after a pause for garbage collection, without the pages of the database. */
async function memoryOf(pid: number): Promise<number> {
  await pause(settleMs);
  return memoryBytes(pid);
}

/** Calls `one` for every lock, with limited concurrency per session. Returns how long it took. */
async function overAll(
  sessions: readonly Session[],
  count: number,
  one: (session: Session, number: number) => Promise<void>,
): Promise<number> {
  const startedAt = performance.now();
  let next = 0;
  const work = async (session: Session): Promise<void> => {
    while (next < count) await one(session, next++);
  };
  await Promise.all(sessions.flatMap((session) => Array.from({ length: windowOf }, () => work(session))));
  return performance.now() - startedAt;
}

interface Turn {
  readonly waiter: Session;
  readonly number: number;
  /** The grant of each waiting request. */
  readonly turns: Promise<bigint>[];
}

/** Resolves when the request is queued. */
function enqueue(session: Session, { waiter, number, turns }: Turn): Promise<void> {
  return new Promise((queued, failed) => {
    const result = new Promise<ServerPayload | Error>((done) => {
      const message = acquireMessage(`resource/${number}`, waiter, waitMs, `wait-${number}`);
      session.send(message, { queued, done });
    });
    turns[number] = result.then(tokenOf);
    turns[number].catch(failed);
  });
}
