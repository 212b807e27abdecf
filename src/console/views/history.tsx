// The past of one lock: who held it or waited for it in a period, whose attempts have failed, and what this node does
// not know. Also the failed runs of all locks.

import type { JSX } from "preact";
import { useHistory } from "../live.ts";
import { age, dateAndTime, span, timeOfDay } from "../model/format.ts";
import { describeOutages, type LockHistory, nodesThatKnowMore, outcomeOf, requestedAtMs } from "../model/history.ts";
import type { Node } from "../model/nodes.ts";
import type { Cluster, HistoryRecord } from "../model/responses.ts";
import { dayMs, linkTo, type Route } from "../model/routes.ts";
import { visibleName } from "../model/text.ts";
import { isLoss } from "../model/timeline.ts";
import { HistoryTimeline } from "../parts/history-timeline.tsx";
import { Choice, type Column, Heading, Panel, Search, useNone } from "../parts/layout.tsx";
import { PagedTable, pageOf, useChoice, usePages } from "../parts/pages.tsx";
import { Gaps, PeriodChoice } from "../parts/period.tsx";
import { Metadata, Name, Principal } from "../parts/values.tsx";
import { nodeTime } from "../requests.ts";

const filters = [
  ["all", "All"],
  ["failed", "Failed runs"],
  ["attempts", "Failed attempts"],
  ["lost", "Losses"],
] as const;
type Filter = (typeof filters)[number][0];

const selects: Readonly<Record<Filter, (record: HistoryRecord) => boolean>> = {
  all: () => true,
  failed: (record) => outcomeOf(record).kind === "failed",
  attempts: ({ attempts, ended_at_ms: endedAtMs }) => attempts !== undefined && endedAtMs !== undefined,
  lost: ({ hold }) => isLoss(hold?.how ?? ""),
};

interface Props {
  readonly route: Extract<Route, { view: "history" }>;
  readonly cluster: Cluster | null;
}

export function HistoryView({ route, cluster }: Props): JSX.Element {
  const history = useHistory({ lock: route.name }, route);
  return (
    <>
      <Heading kind="History" title={route.name}>
        <a href={linkTo({ view: "lock", name: route.name })}>Current holders and queue</a>
      </Heading>
      <PeriodChoice route={route}>
        <Panel title="Timeline" note={history.value && `Read at ${timeOfDay(history.atMs)}`} live={history}>
          {(value) => (
            <>
              <HistoryTimeline history={value} fits={route.spanMs === dayMs && route.untilMs === 0} />
              <Gaps gaps={value.gaps} />
              {describeOutages(value).map((text) => (
                <p key={text} class="notice warn">
                  {text}
                </p>
              ))}
              {cluster && <OtherNodes route={route} others={nodesThatKnowMore(value, cluster)} />}
            </>
          )}
        </Panel>
        {history.value !== null && <Records history={history.value} />}
      </PeriodChoice>
    </>
  );
}

export function FailuresView({ route }: { route: Extract<Route, { view: "failures" }> }): JSX.Element {
  const { prefix, spanMs, untilMs } = route;
  const history = useHistory({ prefix, only_failed: true }, route);
  const none = useNone();
  const lockColumn: Column<HistoryRecord> = {
    title: "Lock",
    cell: ({ lock }) => (
      <a class="name lock" href={linkTo({ view: "history", name: lock, spanMs, untilMs })}>
        <Name text={lock} />
      </a>
    ),
  };
  return (
    <>
      <Heading title="History">
        <Search label="Prefix of the locks" value={prefix} route={(text) => ({ ...route, prefix: text })} />
        <a href={linkTo({ ...route, view: "ranking", order: "waited" })}>Ranking</a>
      </Heading>
      <PeriodChoice route={route}>
        <Panel title="Failed runs" note={history.value && `Read at ${timeOfDay(history.atMs)}`} live={history}>
          {({ records, gaps }) => (
            <>
              <Gaps gaps={gaps} />
              <PagedRecords
                rows={records}
                columns={[lockColumn, ...columns]}
                empty={none("This node knows of no failed run in this period")}
              />
            </>
          )}
        </Panel>
      </PeriodChoice>
    </>
  );
}

function OtherNodes({ route, others }: { route: Route; others: readonly Node[] }): JSX.Element | null {
  if (others.length === 0) return null;
  return (
    <p class="notice">
      These nodes kept a history while this one did not:
      {others.map(({ id, consoleUrl }) => (
        <span key={id}>
          {" "}
          <a href={`${consoleUrl}${linkTo(route)}`}>{id}</a>
        </span>
      ))}
    </p>
  );
}

function Records({ history: { records, gaps } }: { history: LockHistory }): JSX.Element {
  const filter = useChoice<Filter>("records", filters, { initial: "all", resets: "page" });
  const none = records.length === 0 ? "No client held this lock in this period." : "There are no such records.";
  return (
    <section class="panel">
      <header>
        <h2>Holds and attempts</h2>
        <Choice label="Records" {...filter} />
      </header>
      <PagedRecords
        rows={records.filter(selects[filter.value])}
        columns={columns}
        empty={gaps.length === 0 ? none : "No record was found, but this period has gaps."}
      />
    </section>
  );
}

interface PagedProps {
  readonly rows: readonly HistoryRecord[];
  readonly columns: readonly Column<HistoryRecord>[];
  readonly empty: string;
}

function PagedRecords({ rows, ...table }: PagedProps): JSX.Element {
  const pages = usePages();
  return <PagedTable {...pageOf(rows, pages)} pages={pages} keyOf={(_, index) => index} {...table} />;
}

const marginMsMin = 5_000;

/** The period of a record and its wait, with some time before and after it. */
function around(record: HistoryRecord): Route {
  const { lock, ended_at_ms: endedAtMs = nodeTime() } = record;
  const marginMs = Math.max(marginMsMin, endedAtMs - requestedAtMs(record));
  return { view: "history", name: lock, spanMs: 3 * marginMs, untilMs: Math.min(nodeTime(), endedAtMs + marginMs) };
}

function heldFor({ hold, began_at_ms: beganAtMs, ended_at_ms: endedAtMs }: HistoryRecord): string {
  if (hold === undefined) return "–";
  if (endedAtMs === undefined) return `${age(nodeTime() - beganAtMs)} so far`;
  return `${hold.how === "unspecified" ? "at most " : ""}${span(endedAtMs - beganAtMs)}`;
}

const blockers = { holder: "held by", delay: "lock-delay or minimum hold after", waiter: "behind the request of" };

function Details({ record: { hold, attempts } }: { record: HistoryRecord }): JSX.Element {
  if (attempts === undefined) {
    const thrown = hold?.error_type && `threw ${visibleName(hold.error_type)}`;
    const end = hold?.exit_code === undefined ? (hold?.signal ?? thrown) : `exit code ${hold.exit_code}`;
    return <Metadata text={[visibleName(hold?.forced_by ?? ""), hold?.reason, end].filter(Boolean).join(": ")} />;
  }
  const { blocker_kind: kind, blocker_owner: owner, blocker_token: token } = attempts;
  if (kind === "unspecified") return <div class="cause">blocked at another of its locks</div>;
  return (
    <div class="cause">
      {blockers[kind]} <Name text={owner} />
      {token !== 0 && ` with token ${token}`}
    </div>
  );
}

const tones = {
  holds: "accent",
  held: "",
  unsure: "",
  lost: "bad",
  failed: "bad",
  waited: "warn",
  refused: "warn",
  skipped: "",
};

const columns: readonly Column<HistoryRecord>[] = [
  {
    title: "Client",
    cell: ({ owner, principal, mode }) => (
      <>
        <bdi class="name">{visibleName(owner)}</bdi> <Principal name={principal} />{" "}
        {mode !== "exclusive" && <span class="badge">{mode}</span>}
      </>
    ),
  },
  {
    title: "Outcome",
    cell: (record) => {
      const { kind, text } = outcomeOf(record);
      return (
        <>
          <span class={`badge ${tones[kind]}`}>{text}</span>
          <Details record={record} />
        </>
      );
    },
  },
  { title: "From", cell: (record) => <a href={linkTo(around(record))}>{dateAndTime(record.began_at_ms)}</a> },
  { title: "Until", cell: ({ ended_at_ms: atMs }) => (atMs === undefined ? "–" : dateAndTime(atMs)) },
  { title: "Waited", kind: "number", cell: ({ waited_ms: ms }) => (ms === 0 ? "–" : span(ms)) },
  { title: "Held for", kind: "number", cell: heldFor },
  { title: "Token", kind: "number", cell: ({ hold }) => hold?.token ?? "–" },
];
