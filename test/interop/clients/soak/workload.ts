// What each client does while faults happen: it keeps a lock of its own, and competes for a few others in every way of
// waiting. It enters its locks again, and hands locks over to other clients. It only records; record.ts judges.

import { randomInt } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../../support/nodes/cluster.ts";
import type { Command, Driver } from "../driver.ts";
import type { Call, Hold, SoakRecord } from "./record.ts";

export interface Member {
  readonly client: string;
  readonly driver: Driver;
  readonly record: SoakRecord;
}

export const contested = ["contested/0", "contested/1", "contested/2", "contested/3"];
export const ownLockOf = ({ client }: Member): string => `own/${client}`;

const waits = { wait: {}, "cancelled wait": {}, "limited wait": { waitMs: 200 }, try: { waitMs: 0 } } as const;
type Wait = keyof typeof waits;
type Sent = ReturnType<Driver["send"]>;

const anyOf = <Item>(items: readonly Item[]): Item => at(items, randomInt(items.length));

function send({ client, driver, record }: Member, kind: Call["kind"], command: Command): Sent {
  const ticket = command.op === "lock" ? command.ticket : undefined;
  const call: Call = { client, kind, ticket, from: performance.now(), to: Number.POSITIVE_INFINITY };
  record.calls.push(call);
  const sent = driver.send(command);
  void sent.response.then(({ error, message }) => Object.assign(call, { to: performance.now(), error, message }));
  return sent;
}

/** Returns false if the response comes first. */
async function cancelSoon(member: Member, { id, response }: Sent): Promise<boolean> {
  if ((await Promise.race([response, pause(randomInt(50), null)])) !== null) return false;
  await send(member, "cancel", { op: "cancel", lock: id }).response;
  return true;
}

function addHold({ client, record }: Member, grant: Omit<Hold, "client" | "from" | "to">): Hold {
  const hold: Hold = { ...grant, client, from: performance.now(), to: Number.NEGATIVE_INFINITY };
  record.holds.push(hold);
  return hold;
}

async function unlock(member: Member, hold: Hold, id: number): Promise<void> {
  const { error } = await send(member, "unlock", { op: "unlock", lock: id }).response;
  if (error === "LOST") hold.lostAt ??= performance.now();
}

/** Enters the lock again, and ends one of the two entries. Returns the other, which must keep the lock. */
async function reenter(member: Member, hold: Hold, inside: number): Promise<number> {
  const isPlain = randomInt(2) === 0;
  const fields = { names: [hold.lock], shared: hold.isShared, reentrant: true, inside, isPlain };
  const { id, response } = send(member, "enter", { op: "lock", ...fields });
  const { token, error } = await response;
  if (error === "LOST") hold.lostAt = performance.now();
  if (token === undefined) return inside;
  hold.entryToken = token;
  await unlock(member, hold, isPlain ? inside : id);
  return isPlain ? id : inside;
}

/** Holds the lock of a block until it is lost or `isDone`. */
async function keep(member: Member, hold: Hold, block: number, isDone: () => boolean): Promise<void> {
  const id = randomInt(3) === 0 ? await reenter(member, hold, block) : block;
  while (hold.lostAt === undefined) {
    await pause(randomInt(100));
    const askedAt = performance.now();
    if ((await send(member, "state", { op: "state", lock: id }).response).held) hold.to = askedAt;
    else hold.lostAt = performance.now();
    if (isDone()) break;
  }
  await unlock(member, hold, id);
}

async function use(member: Member, lock: string, kind: Wait, isDone: () => boolean): Promise<void> {
  const isShared = randomInt(4) === 0;
  const sent = send(member, kind, { op: "lock", names: [lock], shared: isShared, ...waits[kind] });
  const isCancelled = kind === "cancelled wait" && (await cancelSoon(member, sent));
  const { token } = await sent.response;
  if (token === undefined) return;
  const hold = addHold(member, { lock, isShared, token });
  // In Go, a cancellation that comes after the grant ends the block.
  await (isCancelled ? unlock(member, hold, sent.id) : keep(member, hold, sent.id, isDone));
}

/** No call returns the token of a detached grant. src/transport/api/v1/tickets.ts has the format. */
const tokenOf = (ticket: string): number => Number(Buffer.from(ticket.slice(4), "base64url").readBigUInt64BE(8));

/** Two deliveries race, or one comes during or after the job of the other. Returns whether the job has run. */
async function deliver(worker: Member, ticket: string, detached: Hold): Promise<boolean> {
  await pause(randomInt(2) * randomInt(200));
  const { lock, token: takenFrom } = detached;
  const sentAt = performance.now();
  const { id, response } = send(worker, "take over", { op: "lock", names: [lock], ticket });
  const { token } = await response;
  if (token === undefined) return false;
  detached.to = sentAt;
  await keep(worker, addHold(worker, { lock, isShared: false, token, takenFrom }), id, () => true);
  return true;
}

/** The lock would outlast the test, so a detach that is not undone leaves an orphan. Some jobs are called off. */
async function handOver(producer: Member, lock: string, workers: readonly Member[]): Promise<void> {
  const kind = randomInt(4) === 0 ? "cancelled detach" : "detach";
  const wait = kind === "detach" ? waits["limited wait"] : {};
  const sent = send(producer, kind, { op: "detach", names: [lock], forMs: 3_600_000, ...wait });
  if (kind === "cancelled detach") await cancelSoon(producer, sent);
  const { ticket } = await sent.response;
  if (ticket === undefined) return;
  const detached = addHold(producer, { lock, isShared: false, token: tokenOf(ticket) });
  const deliveries = randomInt(8) === 0 ? [] : [anyOf(workers), anyOf(workers)];
  let isOver = (await Promise.all(deliveries.map((worker) => deliver(worker, ticket, detached)))).includes(true);
  while (!isOver) {
    await pause(100);
    const { error } = await send(anyOf(workers), "release ticket", { op: "releaseTicket", ticket }).response;
    isOver = error !== "UNKNOWN_OUTCOME" && error !== "UNREACHABLE" && error !== "NO_QUORUM";
  }
}

/** Resolves after `end`, when the client has let go of everything. */
export async function work(member: Member, all: readonly Member[], end: AbortSignal): Promise<void> {
  const steps = [
    () => use(member, ownLockOf(member), "wait", () => end.aborted),
    () => send(member, "check", { op: "check", name: anyOf(contested) }).response,
    () => handOver(member, anyOf(contested), all),
    ...(Object.keys(waits) as Wait[]).map((kind) => () => use(member, anyOf(contested), kind, () => true)),
  ];
  await Promise.all(
    steps.map(async (step) => {
      while (!end.aborted) {
        await step();
        await pause(randomInt(600));
      }
    }),
  );
}
