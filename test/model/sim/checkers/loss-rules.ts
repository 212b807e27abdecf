// The rules that hold whatever a disk forgets: there is one cluster, a term has one leader, and no token or lease id
// is issued twice. They assume nothing about logs, so they also apply where committed entries may be lost.

import type { RaftToLease, RaftToLock } from "../../../../src/actors/core/messages.ts";
import { demandsOf } from "../clients/client-view-state.ts";
import type { ClientWitness } from "../clients/clients.ts";
import type { Hosting } from "../machines/node.ts";
import type { Plan } from "../plans/plan-shape.ts";
import type { Ledger } from "./checkers.ts";
import { check, type Witness } from "./observer.ts";
import { checkOneLeader } from "./raft-rules.ts";

/** Whether committed entries may be lost. Then only the rules of this file apply. */
export const losesEntries = ({ losses }: Plan): boolean => losses !== null && losses.kind !== "wipes";

/** Collects the ids of the clusters that have committed an entry. */
export const clustersOf = ({ losses }: Plan, clusters: Set<string>): Witness => ({
  said: (node, from, to, message) => {
    const said = message as RaftToLock;
    if (from !== "raft" || to !== "lock" || said.type !== "apply") return;
    for (const { membership } of said.entries) if (membership !== undefined) clusters.add(membership.uid);
    const isAllowed = clusters.size <= 1 || losses?.kind === "foundings";
    check(isAllowed, "there is one cluster", () => `${[...clusters].join(" and ")}, seen at ${node}`);
  },
});

/**
 * Notes the leaders for the faults. Only the terms of founders, which do not follow the time, and those of different
 * clusters may have several.
 */
export function leadersOf({ losses }: Plan, { leaders }: Ledger, clusters: ReadonlySet<string>): Witness {
  let highestOfFounders = 0;
  return {
    said: (node, from, to, message) => {
      const said = message as RaftToLease;
      if (from !== "raft" || to !== "lease" || said.type !== "leading") return;
      if (clusters.size === 0) highestOfFounders = Math.max(highestOfFounders, said.term);
      if (losses?.kind !== "foundings" && said.term > highestOfFounders)
        checkOneLeader(said.term, node, leaders.get(said.term));
      leaders.set(said.term, node);
    },
  };
}

export function uniqueNumbers(): ClientWitness {
  const issued = new Map<string, string>();
  const issue = (kind: string, number: number, purpose: string): void => {
    const former = issued.get(`${kind} ${number}`) ?? purpose;
    check(former === purpose, `a ${kind} is issued once`, () => `${number} for ${former}, and for ${purpose}`);
    issued.set(`${kind} ${number}`, purpose);
  };
  return {
    asked: () => undefined,
    attempted: () => undefined,
    settled: ({ id, client, operation }, result) => {
      if (result?.type === "leaseOpened") issue("lease id", result.lease, `request ${id}`);
      if (result?.type !== "granted") return;
      const locks = demandsOf(operation).map(({ lock }) => lock);
      issue("token", result.token, `${locks.join(" ")} of ${client.name} under ${result.lease}`);
    },
  };
}

/** An actor that may stop its node, if its error names damaged data and the remedy. */
export const stoppingOnDamage =
  (hosting: Hosting, onStop: (config: Parameters<Hosting>[0], why: string) => void): Hosting =>
  (config) => {
    const hosted = hosting(config);
    let isStopped = false;
    return {
      ...hosted,
      receive: (message, now) => {
        try {
          return isStopped ? [] : hosted.receive(message, now);
        } catch (error) {
          const { message: why } = error as Error;
          if (!/data of a member are damaged.*empty its DATA_DIR/.test(why)) throw error;
          isStopped = true;
          onStop(config, why);
          return [];
        }
      },
    };
  };
