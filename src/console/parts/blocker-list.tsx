// Shows a card for each client with an old hold that others wait for, with the actions that end it, and the stalled
// queues that no card explains.

import type { JSX } from "preact";
import { useLock } from "../live.ts";
import { type Blocker, hasCard, heldMsOf, isStuck, lastGrantOf, possibleDeadlock } from "../model/blockers.ts";
import type { Contention } from "../model/contention.ts";
import { nameOfDelay } from "../model/delays.ts";
import { age, counted, span } from "../model/format.ts";
import type { Party, Queue, Wait } from "../model/responses.ts";
import { ReadFailure } from "./layout.tsx";
import { ClientLink, Countdown, Detached, HolderActions, LockLink, Metadata, Principal, Yielding } from "./values.tsx";

/** Each lock that is shown costs a request. */
const blockersMax = 3;
const locksMax = 2;
const stallsMax = 3;
const clientsMax = 3;

export function Blockers({ blockers, stalls, isComplete, waits, queues }: Contention): JSX.Element | null {
  const cards = blockers.filter(hasCard);
  if (cards.length === 0 && stalls.length === 0) return null;
  const cycle = possibleDeadlock(waits, queues.queues);
  const atLeast = isComplete ? "" : "at least ";
  return (
    <section class="blockers" aria-label="Old holds and stalled queues">
      {cycle.length > 0 && (
        <article class="stuck">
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
      {cards.slice(0, blockersMax).map((blocker) => (
        <Card key={blocker.party.lease_id} blocker={blocker} atLeast={atLeast} />
      ))}
      {cards.length > blockersMax && (
        <p class="muted">
          Not shown: {atLeast}
          <a href="#/waits">{counted(cards.length - blockersMax, "more blocker")}</a>.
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
      {!isComplete && <p class="muted">Too many requests wait to examine them all, so younger holds may be missing.</p>}
    </section>
  );
}

/** `atLeast` precedes a number that may be too low. */
export const victimsOf = ({ blocked }: Blocker, atLeast: string): string =>
  blocked.length === 0 ? "its own requests" : `${atLeast}${counted(blocked.length, "client")}`;

const clientOf = ({ owner, lease_id }: Party): Omit<Party, "context"> => ({ owner, lease_id });

function Card({ blocker, atLeast }: { blocker: Blocker; atLeast: string }): JSX.Element {
  const { party, blocked, requests, holds, otherWaits } = blocker;
  const stuck = holds.find(isStuck);
  return (
    <article class={stuck && "stuck"}>
      <h2>
        <ClientLink of={clientOf(party)} /> blocks {victimsOf(blocker, atLeast)}{" "}
        <small>
          · {atLeast}
          {counted(requests, "waiting request")}
          {stuck && ` · no progress for ${age(stuck.no_progress_ms)}`}
        </small>
      </h2>
      {holds.slice(0, locksMax).map((queue) => (
        <Hold key={queue.lock} queue={queue} />
      ))}
      {holds.length > locksMax && (
        <p class="muted">
          and {atLeast}
          {counted(holds.length - locksMax, "more lock")}
        </p>
      )}
      {blocked.length > 0 && <Waiting clients={blocked} />}
      {otherWaits.slice(0, locksMax).map((wait) => (
        <OtherWait key={wait.lock} wait={wait} />
      ))}
      {otherWaits.length > locksMax && (
        <p class="muted">and for {counted(otherWaits.length - locksMax, "more lock")}</p>
      )}
    </article>
  );
}

const Waiting = ({ clients }: { clients: readonly Party[] }): JSX.Element => (
  <p>
    Waiting:{" "}
    {clients.slice(0, clientsMax).map((client, index) => (
      <span key={client.lease_id}>
        {index > 0 && ", "}
        <ClientLink of={clientOf(client)} />
      </span>
    ))}
    {clients.length > clientsMax && ` and ${counted(clients.length - clientsMax, "more client")}`}
  </p>
);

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

/** Without a leader, only the queue is known. The lease and the actions appear with the lock's details. */
function Hold({ queue }: { queue: Queue }): JSX.Element {
  const { value, atMs, error } = useLock(queue.lock);
  const own = value?.holders.filter(({ lease_id }) => lease_id === queue.lease_id) ?? [];
  const holder = own.find(({ token }) => token === queue.token);
  const { agoMs, isExact } = lastGrantOf(queue, holder?.mode === "exclusive");
  return (
    <div class="blocked-lock">
      <div>
        <p>
          It has held <LockLink name={queue.lock} /> for {age(heldMsOf(queue))}
          {own.length > 1 && `, with ${own.length} grants; the buttons apply to the oldest`}. The lock was last granted{" "}
          {isExact ? age(agoMs) : `at least ${span(agoMs)}`} ago.
        </p>
        {holder && (
          <>
            <p>
              Its lease expires in <Countdown of={holder} atMs={atMs} /> <Principal name={holder.principal} />{" "}
              <Yielding holder={holder} /> <Detached count={holder.detached ? 1 : 0} />
            </p>
            <Metadata text={holder.metadata} />
          </>
        )}
      </div>
      {holder && <HolderActions lock={queue.lock} holder={holder} />}
      {error !== null && <ReadFailure error={error} />}
    </div>
  );
}
