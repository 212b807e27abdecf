// Shows a card for each client with an old hold that others wait for, with the actions that end it, and the stalled
// queues that no card explains.

import type { JSX } from "preact";
import { useLock } from "../live.ts";
import { type Blocker, heldMsOf, lastGrantOf, possibleDeadlock } from "../model/blockers.ts";
import { soughtFirst } from "../model/chains.ts";
import type { Contention } from "../model/contention.ts";
import { nameOfDelay } from "../model/delays.ts";
import { age, counted, span } from "../model/format.ts";
import type { Party, Queue, Wait } from "../model/responses.ts";
import { linkTo } from "../model/routes.ts";
import { ReadFailure } from "./layout.tsx";
import { Pager, usePages } from "./pages.tsx";
import { type Entry, Places } from "./places.tsx";
import { ClientLink, Countdown, Detached, HolderActions, LockLink, Metadata, Principal, Yielding } from "./values.tsx";

/** Each lock that is shown costs a request. */
const entriesPerPage = 10;
const locksMax = 2;
const clientsMax = 3;

export function Blockers({ contention, prefix }: { contention: Contention; prefix: string }): JSX.Element | null {
  const { soughtBlockers, stalls, isComplete, waits, soughtWaits, queues } = contention;
  const pages = usePages();
  const cards = soughtFirst(soughtBlockers, waits, prefix);
  const atLeast = isComplete ? "" : "at least ";
  const entries: Entry[] = [
    ...cards.map((blocker) => ({
      key: `card ${blocker.party.lease_id}`,
      name: blocker.party.owner,
      content: <Card {...{ blocker, atLeast, prefix }} />,
    })),
    ...stalls.map((queue) => ({ key: `stall ${queue.lock}`, name: queue.lock, content: <Stall queue={queue} /> })),
  ];
  if (entries.length === 0) return null;
  // The list can shrink while a later page is open.
  const tokens = pages.tokens.slice(0, Math.ceil(entries.length / entriesPerPage) - 1);
  const end = (tokens.length + 1) * entriesPerPage;
  const cycle = possibleDeadlock(soughtWaits, queues.queues);
  const deadlock = { key: "deadlock", name: "Possible deadlock", content: <PossibleDeadlock cycle={cycle} /> };
  const first = cycle.length === 0 ? [] : [deadlock];
  return (
    <section class="blockers" aria-label="Old holds and stalled queues">
      <Places key={end} wanted={[...first, ...entries.slice(end - entriesPerPage, end)]} all={[...first, ...entries]} />
      <Pager pages={{ ...pages, tokens }} next={end < entries.length ? `${end}` : ""} />
      {!isComplete && <p class="muted">Not all waits were examined. A search by prefix examines its locks first.</p>}
    </section>
  );
}

export const PossibleDeadlock = ({ cycle }: { cycle: readonly Wait[] }): JSX.Element | null =>
  cycle.length === 0 ? null : (
    <article class="card deadlock">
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
  );

/** `atLeast` precedes a number that may be too low. */
export const victimsOf = ({ blocked }: Blocker, atLeast: string): string =>
  blocked.length === 0 ? "its own requests" : `${atLeast}${counted(blocked.length, "client")}`;

const clientOf = ({ owner, lease_id }: Party): Omit<Party, "context"> => ({ owner, lease_id });

function Card({ blocker, atLeast, prefix }: { blocker: Blocker; atLeast: string; prefix: string }): JSX.Element {
  const { party, blocked, requests, holds, wanted, otherWaits } = blocker;
  const ownPage = linkTo({ view: "client", lease: party.lease_id });
  const entries = holds.map((queue) => ({ key: queue.lock, name: queue.lock, content: <Hold queue={queue} /> }));
  return (
    <article class="card">
      <h2>
        <ClientLink of={clientOf(party)} /> blocks {victimsOf(blocker, atLeast)}{" "}
        <small>
          · {atLeast}
          {counted(requests, "waiting request")}
        </small>
      </h2>
      {wanted.has(prefix) && holds[0]?.lock !== prefix && (
        <p>
          The chain of waits for <LockLink name={prefix} /> ends at this client. The buttons here concern other locks.
        </p>
      )}
      <Places wanted={entries.slice(0, locksMax)} all={entries} />
      {holds.length > locksMax && (
        <p>
          <a href={ownPage}>
            and {atLeast}
            {counted(holds.length - locksMax, "more lock")}
          </a>
        </p>
      )}
      {blocked.length > 0 && <Waiting clients={blocked} />}
      {otherWaits.slice(0, locksMax).map((wait) => (
        <OtherWait key={wait.lock} wait={wait} />
      ))}
      {otherWaits.length > locksMax && (
        <p>
          <a href={ownPage}>and for {counted(otherWaits.length - locksMax, "more lock")}</a>
        </p>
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
    <p class="card">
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
  const { agoMs, isExact } = lastGrantOf(queue);
  const lastGrant = ` The lock was last granted ${isExact ? age(agoMs) : `at least ${span(agoMs)}`} ago.`;
  return (
    <div class="blocked-lock">
      <div>
        <p>
          It has held <LockLink name={queue.lock} /> for {age(heldMsOf(queue))}
          {own.length > 1 && `, with ${own.length} grants; the buttons apply to the oldest`}.
          {holder !== undefined && holder.mode !== "exclusive" && lastGrant}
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
