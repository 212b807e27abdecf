// The overview's table of the longest queues and the oldest holds. It shows facts, and offers no action. It has
// only some of the queues, so it cannot be sorted, and links to the lists that can.

import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { type Live, useLock, usePoll } from "../live.ts";
import { hasOldHold, heldMsOf } from "../model/blockers.ts";
import type { Victims } from "../model/chains.ts";
import { describeDelay, nameOfDelay } from "../model/delays.ts";
import { age, count, counted } from "../model/format.ts";
import { keepPlaces, type QueueRow, type QueueSummary } from "../model/queue-rows.ts";
import type { Queue, WaiterPage } from "../model/responses.ts";
import { isDotSegment, linkTo, lockPath, withQuery } from "../model/routes.ts";
import { PossibleDeadlock } from "./blocker-list.tsx";
import { type Column, Panel, Table, useNone } from "./layout.tsx";
import { ClientLink, LockLink, Principal } from "./values.tsx";

/** The principal of a grant never changes, so this only repeats a read that has failed. */
const principalPollMs = 15_000;
const demandsMax = 3;

/** The deadlock is below the table, where it moves no row when it appears. */
export const QueueTable = ({ summary }: { summary: Live<QueueSummary> }): JSX.Element => (
  <div class="queues">
    <Panel title="Queues" note="The five longest, and the five oldest holds that others wait for" live={summary}>
      {(value) => <Rows summary={value} />}
    </Panel>
    <PossibleDeadlock cycle={summary.value?.deadlock ?? []} />
  </div>
);

function Rows({ summary }: { summary: QueueSummary }): JSX.Element {
  const none = useNone();
  const [isPointedAt, setPointedAt] = useState(false);
  const shown = useRef<readonly QueueRow[]>([]);
  const rows = isPointedAt ? keepPlaces(shown.current, summary) : summary.rows;
  shown.current = rows;
  const more = summary.known.size - rows.filter(({ queue }) => queue !== null).length;
  return (
    <>
      <div onPointerEnter={() => setPointedAt(true)} onPointerLeave={() => setPointedAt(false)}>
        <Table
          rows={rows}
          keyOf={({ lock }) => lock}
          columns={columnsOf(summary.areCardsComplete ? "" : "≥ ")}
          empty={none("Apart from any candidates and standbys, no request waits for a lock")}
        />
      </div>
      {rows.length > 0 && (
        <footer class="muted">
          {more > 0 && `${summary.isComplete ? "" : "At least "}${counted(more, "more queue")}.`}
          <a href="#/locks">All queues</a>
          <a href={linkTo({ view: "locks", prefix: "", order: "waiting_time" })}>Longest waits</a>
          <a href="#/waits">All blockers</a>
        </footer>
      )}
    </>
  );
}

const columnsOf = (atLeast: string): readonly Column<QueueRow>[] => [
  { title: "Lock", cell: ({ lock }) => <LockLink name={lock} /> },
  {
    title: "Oldest holder",
    cell: ({ queue, victims }) =>
      queue?.holders ? (
        <OldestHolder key={queue.token} queue={queue} victims={victims && describeVictims(victims, atLeast)} />
      ) : (
        <span class="muted">{queue === null ? "no longer listed" : "none"}</span>
      ),
  },
  {
    title: "Held for",
    kind: "number",
    cell: ({ queue, leadsToCard }) => (queue?.holders ? <HoldAge {...{ queue, leadsToCard }} /> : "–"),
  },
  { title: "Waiting", kind: "number", cell: ({ queue }) => (queue ? count(queue.length) : "–") },
  { title: "Longest wait", kind: "number", cell: ({ queue }) => (queue ? age(queue.waited_ms) : "–") },
  { title: "Blocked by", cell: ({ queue, cause }) => queue && <BlockedBy queue={queue} cause={cause} /> },
];

function describeVictims({ all, indirect }: Victims, atLeast: string): string {
  if (all === 0) return "its own requests";
  return `${atLeast}${counted(all, "client")}${indirect === 0 ? "" : `, ${count(indirect)} of them through others`}`;
}

const cardLinkOf = ({ lock }: Queue): string => linkTo({ view: "waits", prefix: "", lock });

/** Only the lock's details have the principal, and they need a leader. A busy lock has its next holder by then. */
function OldestHolder({ queue, victims }: { queue: Queue; victims: string | null }): JSX.Element {
  const holder = useLock(queue.lock, principalPollMs).value?.holders[0];
  const { owner, lease_id } = holder ?? queue;
  return (
    <div class="holder">
      <ClientLink of={{ owner, lease_id }} /> <Principal name={holder?.principal} />{" "}
      {queue.holders > 1 && <span class="badge">{count(queue.holders - 1)} more</span>}
      {victims && (
        <div>
          <a class="muted" href={cardLinkOf(queue)}>
            blocks {victims}
          </a>
        </div>
      )}
    </div>
  );
}

function HoldAge({ queue, leadsToCard }: { queue: Queue; leadsToCard: boolean }): JSX.Element {
  const text = age(heldMsOf(queue));
  if (!hasOldHold(queue)) return <span>{text}</span>;
  return leadsToCard ? (
    <a href={cardLinkOf(queue)} title="The blocker's card, with its actions">
      {text}
    </a>
  ) : (
    <a href={linkTo({ view: "lock", name: queue.lock })} title="The lock, with the actions for its holder">
      {text}
    </a>
  );
}

function BlockedBy({ queue, cause }: { queue: Queue; cause: QueueRow["cause"] }): JSX.Element | null {
  if (queue.holders === 0) return <FreeLock lock={queue.lock} cause={cause} />;
  if (cause === null) return <span class="muted">{queue.holders === 1 ? "its holder" : "its holders"}</span>;
  if (cause.type !== "noEdge") return <ChainEnd cause={cause} />;
  return <Demands path={withQuery("v1/waiters", { lease_id: queue.lease_id })} except={queue.lock} />;
}

function FreeLock({ lock, cause }: { lock: string; cause: QueueRow["cause"] }): JSX.Element | null {
  const { value } = useLock(lock);
  const delay = value?.delays[0];
  if (delay) return <div>{describeDelay(delay)}</div>;
  if (cause !== null && cause.type !== "noEdge") return <ChainEnd cause={cause} />;
  if (value === null || isDotSegment(lock)) return <span class="muted">not loaded</span>;
  return <Demands path={withQuery(`${lockPath(lock)}/waiters`, { page_size: 1 })} except={lock} />;
}

const ChainEnd = ({ cause }: { cause: Extract<QueueRow["cause"], { lock: string }> }): JSX.Element => (
  <div>
    {cause.type === "lock" ? (
      <LockWithDelay lock={cause.lock} />
    ) : (
      <>
        {cause.isOtherTask && <span title="Another task of the holder waits, which may be unrelated">perhaps </span>}
        <ClientLink of={{ owner: cause.client.owner, lease_id: cause.client.lease_id }} />{" "}
        <span class="muted">via</span> <LockLink name={cause.lock} />
      </>
    )}
  </div>
);

/** The locks of the waiting requests at `path`. The graph has no edge for a lock that is only delayed. */
function Demands({ path, except }: { path: string; except: string }): JSX.Element {
  const waiters = usePoll<WaiterPage>(path).value?.waiters.filter(({ election }) => !election) ?? [];
  const locks = new Set(waiters.flatMap(({ demands }) => demands.map(({ lock }) => lock)));
  locks.delete(except);
  return (
    <div>
      {[...locks].slice(0, demandsMax).map((lock) => (
        <LockWithDelay key={lock} lock={lock} />
      ))}
      {locks.size === 0 && <span class="muted">another lock</span>}
    </div>
  );
}

function LockWithDelay({ lock }: { lock: string }): JSX.Element {
  const delay = useLock(lock).value?.delays[0];
  return (
    <>
      <LockLink name={lock} /> {delay && <span class="muted">({nameOfDelay(delay)}) </span>}
    </>
  );
}
