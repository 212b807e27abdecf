// Names the clients that block the most others, with the actions that end it.

import type { JSX } from "preact";
import { type Live, useLock, usePoll } from "../live.ts";
import { type Blocker, blockersOf, keyOf } from "../model/blockers.ts";
import { age, counted } from "../model/format.ts";
import type { Party, Queues, Waits } from "../model/responses.ts";
import { Failure } from "./layout.tsx";
import { ClientLink, Countdown, HolderActions, LockLink, Metadata, Yielding } from "./values.tsx";

/** Each lock that is shown costs a request. */
const blockersMax = 3;
const locksMax = 2;
/** A shorter stall is the normal work of a busy lock. */
const stalledMsMin = 3_000;

export const isStalled = ({ stalledMs }: Blocker): boolean => stalledMs >= stalledMsMin;

export interface Contention {
  readonly queues: Live<Queues>;
  readonly waits: Live<Waits>;
  readonly blockers: readonly Blocker[];
}

/** The graph is the largest response. A view that does not draw it reads it only if a queue has stalled. */
export function useContention({ drawsGraph }: { drawsGraph: boolean }): Contention {
  const queues = usePoll<Queues>("v1/queues?order=waiting_time&limit=100");
  const isNeeded = drawsGraph || queues.value?.queues.some(({ stalled_ms }) => stalled_ms >= stalledMsMin);
  const waits = usePoll<Waits>(isNeeded ? "v1/waits?limit=500" : null);
  return { queues, waits, blockers: blockersOf(waits.value?.waits ?? [], queues.value?.queues ?? []) };
}

export function Blockers({ waits, blockers }: Contention): JSX.Element | null {
  const stalled = blockers.filter(isStalled).slice(0, blockersMax);
  if (stalled.length === 0) return null;
  return (
    <section class="blockers" aria-label="Clients that block others">
      {stalled.map(({ party, blocked, locks, stalledMs }) => (
        <article key={keyOf(party)}>
          <h2>
            <ClientLink of={party} /> blocks {waits.value?.complete ? "" : "at least "}
            {counted(blocked, "client")} <small>· no progress for {age(stalledMs)}</small>
          </h2>
          {locks.slice(0, locksMax).map((lock) => (
            <BlockedLock key={lock} name={lock} party={party} />
          ))}
          {locks.length > locksMax && <p class="muted">and {counted(locks.length - locksMax, "more lock")}</p>}
        </article>
      ))}
    </section>
  );
}

function BlockedLock({ name, party }: { name: string; party: Party }): JSX.Element {
  const { value, atMs, error } = useLock(name);
  const holder = value?.holders.find((each) => keyOf(each) === keyOf(party));
  return (
    <div class="blocked-lock">
      {holder === undefined ? (
        <p>
          Others wait for <LockLink name={name} />
          {value !== null && value.delays.length > 0 && ", which has a lock-delay"}.
        </p>
      ) : (
        <>
          <div>
            <p>
              It holds <LockLink name={name} />. Its lease expires in <Countdown of={holder} atMs={atMs} />{" "}
              <Yielding holder={holder} />
            </p>
            <Metadata text={holder.metadata} />
          </div>
          <HolderActions lock={name} holder={holder} />
        </>
      )}
      {error !== null && <Failure error={error} />}
    </div>
  );
}
