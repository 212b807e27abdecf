// Counts the calls of each client in one I/O thread, and notices a client that the admission queue holds back. It only
// reports: transport/client-rates.ts adds up the threads. A call increments a number; only the first of a connection
// builds a key.
//
// Sessions are one client if they have the same principal, IP address and owner. Other calls often name no owner, and a
// script opens a connection for each, so they are one client for each principal and IP address.

import type { Instant, LeaseId } from "../../../actors/core/scalars.ts";
import type { Operation } from "../../../actors/formats/operations.ts";
import { remoteHostOf } from "../../../system/hosts.ts";
import type { Caller } from "../../security/access.ts";
import type { AdmissionQueue } from "./admission-queue.ts";

/** An owner, or a lease whose owner the lock table knows. Empty if there is neither. */
export type Name = string | LeaseId;

export interface NamedSession {
  readonly name: Name;
}

interface Client {
  readonly key: string;
  readonly principal: string;
  readonly address: string;
  /** Null if it has no session. */
  readonly name: Name | null;
}

interface Count extends Client {
  calls: number;
  /** Without a session: how many of the calls have each name. */
  names: Map<Name, number> | null;
}

export interface ClientRate extends Client {
  readonly perSecond: number;
  readonly names: readonly (readonly [name: Name, perSecond: number])[];
  /** The calls that wait in the admission queue, if the client is held back. Otherwise 0. */
  readonly waiting: number;
}

export const intervalMs = 5_000;
/** Further clients are not counted until the next interval. A busy one is among the first to call in that. */
export const clientsMax = 10_000;
const namesMax = 8;
/** The owner of a hello has not been validated yet. */
const ownerLengthMax = 512;
/** More than are shown, because the calls of a client can be spread over the threads. */
const reportedPerPrincipal = 20;
const reportedMax = 500;

/** One check per second. A pause of the process is not held against a client, so checks are counted instead of time. */
const heldBackChecks = 10;
/** When many equal clients saturate a node, all have a queue, and none is to blame. */
const heldBackShareMin = 0.1;
const heldBackCallsMin = 16;

export class CallCounts {
  readonly #now: () => Instant;
  readonly #queue: Pick<AdmissionQueue, "lanes">;
  /** By session, or else by connection, as in the admission queue. */
  readonly #senders = new WeakMap<object, Count>();
  readonly #counts = new Map<string, Count>();
  #since: Instant;
  /** The last complete interval. */
  #rates: ReadonlyMap<string, ClientRate> | null = null;
  #highest: readonly ClientRate[] = [];
  /** For each queue that stands out, the checks since the first at which it did. */
  #suspects = new Map<object, number>();
  #checkedAt: Instant;
  #heldBack: readonly ClientRate[] = [];

  constructor(now: () => Instant, queue: Pick<AdmissionQueue, "lanes">) {
    this.#now = now;
    this.#queue = queue;
    this.#since = now();
    this.#checkedAt = this.#since;
  }

  add(caller: Caller, session?: NamedSession, operation?: Operation): void {
    const principal = caller.problem === null ? (caller.identity?.name ?? "") : "";
    let own = this.#senders.get(session ?? caller.socket);
    if (own === undefined || own.principal !== principal) {
      own = newCount(principal, remoteHostOf(caller.socket), session?.name ?? null);
      this.#senders.set(session ?? caller.socket, own);
    }
    // A count with calls is the one in the map.
    const count = own.calls > 0 ? own : (this.#counts.get(own.key) ?? own);
    if (count.calls === 0) {
      if (this.#counts.size >= clientsMax) return;
      this.#counts.set(count.key, count);
    }
    count.calls += 1;
    if (session !== undefined || operation === undefined) return;
    const name = nameIn(operation);
    if (name === "") return;
    count.names ??= new Map();
    const before = count.names.get(name) ?? 0;
    if (before > 0 || count.names.size < namesMax) count.names.set(name, before + 1);
  }

  /** Call it every second. */
  check(): void {
    const now = this.#now();
    if (now - this.#since >= intervalMs) this.#endInterval(now);
    this.#findHeldBack();
    this.#checkedAt = now;
  }

  /** The busiest clients of each principal, and those that are held back. Undefined until an interval is complete. */
  report(): readonly ClientRate[] | undefined {
    if (this.#rates === null) return undefined;
    return [...new Map([...this.#highest, ...this.#heldBack].map((rate) => [rate.key, rate])).values()];
  }

  #endInterval(now: Instant): void {
    const seconds = (now - this.#since) / 1_000;
    const rates = new Map<string, ClientRate>();
    for (const count of this.#counts.values()) {
      rates.set(count.key, rateOf(count, count.calls, count.names ?? [], seconds));
      count.calls = 0;
      count.names = null;
    }
    this.#counts.clear();
    this.#since = now;
    this.#rates = rates;
    this.#highest = highestOf(rates.values());
  }

  #findHeldBack(): void {
    const suspects = new Map<object, number>();
    const heldBack: ClientRate[] = [];
    for (const { waiting: calls, answeredAt } of this.#queue.lanes) {
      // While the cluster answers nobody, calls wait through no fault of their client.
      if (answeredAt < this.#checkedAt) continue;
      for (const [sender, queue] of calls.queues()) {
        const waiting = queue.members.size;
        if (waiting < heldBackCallsMin || queue.weight < heldBackShareMin * calls.weight) continue;
        const checks = (this.#suspects.get(queue) ?? -1) + 1;
        suspects.set(queue, checks);
        const rate = checks >= heldBackChecks ? this.#lastRateOf(sender) : undefined;
        if (rate !== undefined) heldBack.push({ ...rate, waiting });
      }
    }
    this.#suspects = suspects;
    this.#heldBack = heldBack;
  }

  #lastRateOf(sender: object): ClientRate | undefined {
    const client = this.#senders.get(sender);
    if (client === undefined || this.#rates === null) return undefined;
    const hasCountedAll = this.#rates.size < clientsMax;
    return this.#rates.get(client.key) ?? (hasCountedAll ? rateOf(client, 0, [], 1) : undefined);
  }
}

function newCount(principal: string, address: string, given: Name | null): Count {
  const name = typeof given === "string" ? given.slice(0, ownerLengthMax) : given;
  return { key: JSON.stringify([principal, address, name]), principal, address, name, calls: 0, names: null };
}

function nameIn(operation: Operation): Name {
  // In a list, an owner or a lease is only a filter. An operator ends the leases of others.
  switch (operation.type) {
    case "openLease":
      return operation.owner;
    case "acquire":
    case "acquireAll":
      return operation.owner || ("lease" in operation.under ? operation.under.lease : "");
    case "renewLease":
      return operation.lease;
    default:
      return "";
  }
}

const rateOf = (
  { key, principal, address, name }: Client,
  calls: number,
  names: Iterable<readonly [Name, number]>,
  seconds: number,
): ClientRate => ({
  key,
  principal,
  address,
  name,
  perSecond: calls / seconds,
  names: Array.from(names, ([each, times]) => [each, times / seconds]),
  waiting: 0,
});

function highestOf(rates: Iterable<ClientRate>): ClientRate[] {
  const seen = new Map<string, number>();
  const isAmongFirst = ({ principal }: ClientRate): boolean => {
    const before = seen.get(principal) ?? 0;
    seen.set(principal, before + 1);
    return before < reportedPerPrincipal;
  };
  return [...rates]
    .sort((one, other) => other.perSecond - one.perSecond)
    .filter(isAmongFirst)
    .slice(0, reportedMax);
}
