// What each client does while faults happen: it keeps a lock of its own, and competes for a few others in every way of
// waiting. It only records; record.ts judges.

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

function send({ client, driver, record }: Member, kind: Call["kind"], command: Command): ReturnType<Driver["send"]> {
  const call: Call = { client, kind, from: performance.now(), to: Number.POSITIVE_INFINITY };
  record.calls.push(call);
  const sent = driver.send(command);
  void sent.response.then(({ error, message }) => Object.assign(call, { to: performance.now(), error, message }));
  return sent;
}

/** Acquires a lock, and holds it until it is lost or `isDone`. */
async function use(member: Member, lock: string, kind: Wait, isDone: () => boolean): Promise<void> {
  const isShared = randomInt(4) === 0;
  const { id, response } = send(member, kind, { op: "lock", names: [lock], shared: isShared, ...waits[kind] });
  const isCancelled =
    kind === "cancelled wait" && (await Promise.race([response, pause(randomInt(50), null)])) === null;
  if (isCancelled) await send(member, "cancel", { op: "cancel", lock: id }).response;
  const { token } = await response;
  if (token === undefined) return;
  const { client, record } = member;
  const hold: Hold = { client, lock, isShared, token, from: performance.now(), to: Number.NEGATIVE_INFINITY };
  record.holds.push(hold);
  // In Go, a cancellation that comes after the grant ends the block.
  while (!isCancelled && hold.lostAt === undefined) {
    await pause(randomInt(100));
    const askedAt = performance.now();
    if ((await send(member, "state", { op: "state", lock: id }).response).held) hold.to = askedAt;
    else hold.lostAt = performance.now();
    if (isDone()) break;
  }
  const { error } = await send(member, "unlock", { op: "unlock", lock: id }).response;
  if (error === "LOST") hold.lostAt ??= performance.now();
}

/** Resolves after `end`, when the client has let go of everything. */
export async function work(member: Member, end: AbortSignal): Promise<void> {
  const anyLock = () => at(contested, randomInt(contested.length));
  const steps = [
    () => use(member, ownLockOf(member), "wait", () => end.aborted),
    () => send(member, "check", { op: "check", name: anyLock() }).response,
    ...(Object.keys(waits) as Wait[]).map((kind) => () => use(member, anyLock(), kind, () => true)),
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
