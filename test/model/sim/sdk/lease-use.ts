// The rules about when a client may give up a lease, and when it must (L4, L10). They use the messages of one keeper,
// to its program and to the service, and the leases that the service has ended.

import type { FromKeeper } from "../../../../src/client/threads/messages.ts";
import type { ClientMessage, ServerMessage } from "../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { check } from "../checkers/observer.ts";
import type { World } from "./host.ts";

export class LeaseUse {
  readonly #world: World;
  readonly #name: string;
  /** The lease of each request, by its context, and of each lock that has not ended, by its call. */
  readonly #requests = new Map<string, number>();
  readonly #locks = new Map<number, number>();
  readonly #withLostLock = new Set<number>();
  /** The responses that have renewed a lease, since the program has last seen that. */
  #unusedRenewals = 0;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#name = name;
  }

  onWrite({ message }: ClientMessage): void {
    if (message?.$case === "acquire") this.#requests.set(message.value.context, Number(message.value.under?.value));
    if (message?.$case !== "renew" && message?.$case !== "hello") return;
    const lease = Number(message.value.leaseId);
    this.#check(!this.#withLostLock.has(lease), "a lease with a lost lock is never renewed", lease);
  }

  onRead({ message }: ServerMessage): void {
    if (message?.$case === "welcome" || message?.$case === "renewed") this.#unusedRenewals += 1;
  }

  onNews(message: FromKeeper): void {
    if (message.type === "connected" || message.type === "leaseChanged") this.#unusedRenewals = 0;
    if (message.type === "granted") this.#locks.set(message.call, message.lease.id);
    else if (message.type === "ended") this.#locks.delete(message.call);
    else if (message.type === "lost") {
      const lease = this.#locks.get(message.call);
      this.#locks.delete(message.call);
      if (lease !== undefined && message.reason !== "forced") this.#withLostLock.add(lease);
    } else if (message.type === "positionLost") {
      const lease = this.#requests.get(`#${message.call}`) ?? 0;
      const isTooSlow = this.#unusedRenewals >= 2;
      const hasCause =
        isTooSlow || this.#world.endpoints.endedLeases.has(lease) || [...this.#locks.values()].includes(lease);
      this.#check(
        hasCause,
        "a queue position is lost only with a lock, after two late renewals, or when the service ends the lease",
        lease,
      );
    }
  }

  #check(isKept: boolean, rule: string, lease: number): void {
    // A restored backup lacks leases that never ended, and may use their ids again.
    check(isKept || this.#world.cluster.plan.tokensOnly, rule, () => `${this.#name}: lease ${lease}`);
  }
}
