// Names the clients that block the most others, with the actions that end it, and the stalls without a culprit.

import type { JSX } from "preact";
import { useLock } from "../live.ts";
import { type Blocker, keyOf, possibleDeadlock } from "../model/blockers.ts";
import type { Contention } from "../model/contention.ts";
import { nameOfDelay } from "../model/delays.ts";
import { age, counted } from "../model/format.ts";
import type { Party, Queue, Wait } from "../model/responses.ts";
import { ReadFailure } from "./layout.tsx";
import { ClientLink, Countdown, Detached, HolderActions, LockLink, Metadata, Principal, Yielding } from "./values.tsx";

/** Each lock that is shown costs a request. */
const blockersMax = 3;
const locksMax = 2;
const stallsMax = 3;

export function Blockers({ blockers, stalls, isComplete, waits, queues }: Contention): JSX.Element | null {
  const culprits = blockers.filter(({ isCulprit }) => isCulprit);
  if (culprits.length === 0 && stalls.length === 0) return null;
  const cycle = possibleDeadlock(waits, queues.queues);
  const atLeast = isComplete ? "" : "at least ";
  return (
    <section class="blockers" aria-label="Queues that do not move">
      {cycle.length > 0 && (
        <article>
          <h2>
            Possible deadlock <small>· these clients wait for each other</small>
          </h2>
          <ol class="cycle">
            {cycle.map(({ waiter, lock, blocker }, index) => (
              <li key={index}>
                <ClientLink of={waiter} /> waits for <LockLink name={lock} />, held by <ClientLink of={blocker} />
              </li>
            ))}
          </ol>
        </article>
      )}
      {culprits.slice(0, blockersMax).map((blocker) => (
        <Card key={blocker.party.lease_id} blocker={blocker} atLeast={atLeast} />
      ))}
      {culprits.length > blockersMax && (
        <p class="muted">
          Not shown: {atLeast}
          <a href="#/waits">{counted(culprits.length - blockersMax, "more blocker")}</a>.
        </p>
      )}
      {stalls.length > 0 && (
        <div class="stalls">
          {stalls.slice(0, stallsMax).map((queue) => (
            <Stall key={queue.lock} queue={queue} />
          ))}
          {stalls.length > stallsMax && (
            <p class="muted">
              and {atLeast}
              {counted(stalls.length - stallsMax, "more queue")}
            </p>
          )}
        </div>
      )}
    </section>
  );
}

/** `atLeast` precedes a number that may be too low. */
export const victimsOf = ({ blocked }: Blocker, atLeast: string): string =>
  blocked === 0 ? "its own requests" : `${atLeast}${counted(blocked, "client")}`;

const clientOf = ({ owner, lease_id }: Party): Omit<Party, "context"> => ({ owner, lease_id });

function Card({ blocker, atLeast }: { blocker: Blocker; atLeast: string }): JSX.Element {
  const { party, tasks, requests, locks, stalledMs, otherWaits } = blocker;
  return (
    <article>
      <h2>
        <ClientLink of={clientOf(party)} /> blocks {victimsOf(blocker, atLeast)}{" "}
        <small>
          · {atLeast}
          {counted(requests, "waiting request")} · no progress for {age(stalledMs)}
        </small>
      </h2>
      {locks.slice(0, locksMax).map((lock) => (
        <BlockedLock key={lock} name={lock} tasks={tasks} />
      ))}
      {locks.length > locksMax && <p class="muted">and {counted(locks.length - locksMax, "more lock")}</p>}
      {otherWaits.slice(0, locksMax).map((wait) => (
        <OtherWait key={wait.lock} wait={wait} />
      ))}
      {otherWaits.length > locksMax && (
        <p class="muted">and for {counted(otherWaits.length - locksMax, "more lock")}</p>
      )}
    </article>
  );
}

const OtherWait = ({ wait: { lock, blocker, blocker_holds: isHolder } }: { wait: Wait }): JSX.Element => (
  <p>
    This client also waits for <LockLink name={lock} />, {isHolder ? "held by" : "behind"}{" "}
    <ClientLink of={clientOf(blocker)} />. If it needs that lock to finish, the cause is there.
  </p>
);

function Stall({ queue: { lock, length, no_progress_ms } }: { queue: Queue }): JSX.Element {
  const delay = useLock(lock).value?.delays[0];
  return (
    <p>
      The queue of <LockLink name={lock} /> has not moved for {age(no_progress_ms)}{" "}
      <span class="muted">
        · {counted(length, "request")}
        {delay && ` · the ${nameOfDelay(delay)} ends in ${age(delay.remaining_ms)}`}
      </span>
    </p>
  );
}

function BlockedLock({ name, tasks }: { name: string; tasks: readonly Party[] }): JSX.Element {
  const { value, atMs, error } = useLock(name);
  const keys = new Set(tasks.map(keyOf));
  const [holder, ...others] = value?.holders.filter((each) => keys.has(keyOf(each))) ?? [];
  return (
    <div class="blocked-lock">
      {holder === undefined ? (
        <p>
          Others wait for <LockLink name={name} />.
        </p>
      ) : (
        <>
          <div>
            <p>
              It holds <LockLink name={name} />
              {others.length > 0 && ` with ${others.length + 1} grants; the buttons apply to the oldest`}. Its lease
              expires in <Countdown of={holder} atMs={atMs} /> <Principal name={holder.principal} />{" "}
              <Yielding holder={holder} /> <Detached count={holder.detached ? 1 : 0} />
            </p>
            <Metadata text={holder.metadata} />
          </div>
          <HolderActions lock={name} holder={holder} />
        </>
      )}
      {error !== null && <ReadFailure error={error} />}
    </div>
  );
}
