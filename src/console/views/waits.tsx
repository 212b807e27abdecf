// Who waits for whom: the clients that block others, the wait-for graph, and the deadlocks that were refused.

import type { JSX } from "preact";
import { useContention, usePoll } from "../live.ts";
import { keyOf } from "../model/blockers.ts";
import { counted, timeOfDay } from "../model/format.ts";
import { layOut } from "../model/graph.ts";
import type { LockEvent } from "../model/responses.ts";
import { linkTo, type Route } from "../model/routes.ts";
import { Blockers } from "../parts/blocker-list.tsx";
import { GraphPicture } from "../parts/graph.tsx";
import { type Column, Empty, Heading, Panel, Search, Table, useNone } from "../parts/layout.tsx";
import { ClientLink, LockLink } from "../parts/values.tsx";

/** How long the graph marks a refused deadlock. */
const markedMs = 10 * 60_000;
const listedMax = 10;

const searchFor = (prefix: string): Route => ({ view: "waits", prefix, lock: "" });

export function WaitsView({ route }: { route: Extract<Route, { view: "waits" }> }): JSX.Element {
  const isExact = route.lock !== "";
  const prefix = isExact ? route.lock : route.prefix;
  const contention = useContention({ prefix, isExact });
  const none = useNone();
  const deadlocks = usePoll<{ events: readonly LockEvent[] }>("v1/deadlocks");
  const refused = (deadlocks.value?.events ?? [])
    .filter(({ at_ms }) => at_ms > deadlocks.atMs - markedMs)
    .flatMap(({ deadlock }) => deadlock?.cycle.slice(0, 1) ?? []);
  return (
    <>
      <Heading title="Who waits for whom">
        {isExact && (
          <p class="muted">
            Only the waits around <LockLink name={prefix} /> · <a href={linkTo(searchFor(""))}>Show all</a>
          </p>
        )}
        <Search label="Search by lock prefix" value={route.prefix} route={searchFor} />
      </Heading>
      {contention.value !== null && <Blockers contention={contention.value} prefix={prefix} />}
      <Panel title="Wait-for graph" note={legend} live={contention}>
        {({ soughtWaits: waits, isComplete, hasSoughtQueue, isSearchComplete, blockers, soughtBlockers }) => {
          if (prefix !== "" && !hasSoughtQueue) {
            if (!isSearchComplete)
              return <Empty>Too many queues begin with this name. The lock's page shows its queue.</Empty>;
            return <Empty>{none(`No request waits for ${isExact ? "this lock" : "a lock with this prefix"}`)}</Empty>;
          }
          if (waits.length === 0 && isComplete) {
            return <Empty>{none(`No client waits for another one${prefix === "" ? "" : " at these locks"}`)}</Empty>;
          }
          const drawn = new Set(waits.map(({ blocker }) => keyOf(blocker)));
          const first = [...new Set([...soughtBlockers, ...blockers])]
            .flatMap(({ tasks }) => tasks)
            .filter((task) => drawn.has(keyOf(task)));
          const graph = layOut(waits, first, refused);
          return (
            <>
              {waits.length > 0 && <GraphPicture graph={graph} blockers={blockers} isComplete={isComplete} />}
              {(graph.omitted > 0 || !isComplete) && (
                <footer class="muted">
                  {graph.omitted > 0 && `Not drawn: ${counted(graph.omitted, "task")}. `}
                  {!isComplete && "More requests wait. The graph begins with the oldest holds."}
                </footer>
              )}
            </>
          );
        }}
      </Panel>
      <Panel title="Refused deadlocks" note={`The last ${listedMax} of all locks, newest first`} live={deadlocks}>
        {({ events }) => (
          <Table
            rows={events.slice(0, listedMax)}
            keyOf={({ revision, lease_id }) => `${revision} ${lease_id}`}
            columns={columns}
            empty={none("This node has seen no deadlock since it started")}
          />
        )}
      </Panel>
    </>
  );
}

const legend = (
  <ul class="legend" aria-label="Legend">
    <li>
      <span class="line" /> waits for a holder
    </li>
    <li>
      <span class="line queue" /> waits behind a request
    </li>
    <li>
      <span class="line refused" /> refused: deadlock
    </li>
  </ul>
);

const columns: readonly Column<LockEvent>[] = [
  { title: "Time", cell: ({ at_ms }) => timeOfDay(at_ms) },
  { title: "Refused client", cell: (event) => <ClientLink of={event} /> },
  {
    title: "Cycle",
    cell: ({ deadlock }) => (
      <ol class="cycle">
        {deadlock?.cycle.map(({ waiter, lock, blocker, blocker_holds: isHolder }, index) => (
          <li key={index}>
            <ClientLink of={waiter} /> {index === 0 ? "asked for" : "waited for"} <LockLink name={lock} />,{" "}
            {isHolder ? "held by" : "behind"} <ClientLink of={blocker} />
          </li>
        ))}
      </ol>
    ),
  },
];
