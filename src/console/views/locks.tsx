// The list of locks. The node searches and sorts, so the console reads one page, however many locks there are.

import type { JSX } from "preact";
import { usePoll } from "../live.ts";
import { hasOnlyCandidates } from "../model/blockers.ts";
import { queuesMax } from "../model/contention.ts";
import { age, count, counted } from "../model/format.ts";
import { type LockRow, lockRows } from "../model/lock-rows.ts";
import type { LockPage, Queues } from "../model/responses.ts";
import { type LockOrder, linkTo, withQuery } from "../model/routes.ts";
import { Choice, type Column, Heading, Pager, Panel, pageSize, Search, Table, usePages } from "../parts/layout.tsx";
import { ClientLink, Detached, LockLink, Since } from "../parts/values.tsx";

const orders = [
  ["length", "Longest queue"],
  ["waiting_time", "Longest wait"],
  ["name", "Name"],
] as const;

export function LocksView({ prefix, order }: { prefix: string; order: LockOrder }): JSX.Element {
  const pages = usePages(`${order} ${prefix}`);
  const isByName = order === "name";
  // The node has no pages of queues, so a later page is the end of a longer list.
  const start = isByName ? 0 : pages.tokens.length * pageSize;
  const end = start + pageSize;
  const locks = usePoll<LockPage>(
    withQuery("v1/locks", { prefix, ...(isByName ? pages.query : { page_size: pageSize }) }),
  );
  const queues = usePoll<Queues>(withQuery("v1/queues", { prefix, order: isByName ? "" : order, limit: end }));
  const hasMoreQueues = end < Math.min(queuesMax, queues.value?.total ?? 0);
  const parts = { queues: queues.value?.queues ?? [], locks: locks.value?.locks ?? [] };
  const next = locks.value?.next_page_token ?? "";
  // The node lists its queues without a leader, too.
  const hasRows =
    (locks.value !== null && start === 0) ||
    (start > 0 && queues.value !== null) ||
    (!isByName && parts.queues.length > 0);
  const value = hasRows ? lockRows(parts, order, end).slice(start) : null;
  const total = queues.value && `${queues.value.complete ? "" : "At least "}${counted(queues.value.total, "lock")}`;
  return (
    <>
      <Heading title="Locks">
        <Search label="Search by prefix" value={prefix} route={(text) => ({ view: "locks", prefix: text, order })} />
        <Choice
          label="Sort by"
          options={orders}
          value={order}
          choose={(chosen) => location.replace(linkTo({ view: "locks", prefix, order: chosen }))}
        />
      </Heading>
      <Panel
        title="In use"
        note={total && `${total} with a queue`}
        live={{ value, atMs: locks.atMs || queues.atMs, error: locks.error ?? queues.error }}
      >
        {(rows) => (
          <>
            <Table
              rows={rows}
              keyOf={({ lock }) => lock}
              columns={columns}
              empty={prefix === "" ? "No lock is held or waited for." : "No lock with this prefix is in use."}
            />
            <Pager pages={pages} next={isByName ? next : hasMoreQueues ? `${end}` : ""} />
            {!isByName && !hasMoreQueues && (next !== "" || end < (queues.value?.total ?? 0)) && (
              <footer class="muted">
                These are the first {count(start + rows.length)}. Search, or sort by name to see all pages.
              </footer>
            )}
          </>
        )}
      </Panel>
    </>
  );
}

const columns: readonly Column<LockRow>[] = [
  { title: "Lock", cell: ({ lock }) => <LockLink name={lock} /> },
  {
    title: "Holder",
    cell: (row) =>
      row.holders === 0 ? (
        <span class="muted">none</span>
      ) : (
        <>
          <ClientLink of={row} /> {row.holders > 1 && <span class="badge">{count(row.holders - 1)} more</span>}{" "}
          <Detached count={row.detached ?? 0} total={row.holders} />
        </>
      ),
  },
  {
    title: "Granted",
    kind: "number",
    cell: (row) =>
      row.holders === 0 ? (
        "–"
      ) : (
        <>
          <Since atMs={row.granted_at_ms} /> ago
        </>
      ),
  },
  {
    title: "Queue",
    kind: "number",
    cell: (row) => {
      const { length } = row;
      if (hasOnlyCandidates(row)) return <span class="badge">{counted(length, "candidate")}</span>;
      return length === 0 ? "–" : <span class="badge warn">{count(length)} waiting</span>;
    },
  },
  { title: "Longest wait", kind: "number", cell: ({ waited_ms: ms }) => (ms === null ? "–" : age(ms)) },
  {
    title: "No progress for",
    kind: "number",
    cell: (row) => (row.no_progress_ms === null || hasOnlyCandidates(row) ? "–" : age(row.no_progress_ms)),
  },
];
