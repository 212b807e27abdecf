// The overview: the queues, how large the table is, the load of this node, and all nodes.

import type { ComponentChildren, JSX } from "preact";
import { type Live, usePoll, useQueueSummary } from "../live.ts";
import { age, bytes, count, counted, span } from "../model/format.ts";
import { type Node, nodesOf } from "../model/nodes.ts";
import type { Activity, Cluster, Sample, Status, Usage } from "../model/responses.ts";
import { linkTo } from "../model/routes.ts";
import { timeoutsOfLastMinute } from "../model/timeouts.ts";
import { BusiestClients } from "../parts/busiest-clients.tsx";
import { Chart } from "../parts/chart.tsx";
import { type Column, Heading, Panel, Table } from "../parts/layout.tsx";
import { QueueTable } from "../parts/queue-table.tsx";
import { Meter } from "../parts/values.tsx";
import { Warnings } from "../parts/warnings.tsx";

const slowPollMs = 5_000;
const unknown = "–";
/** By wait time, a healthy busy lock would come first. */
const mostRefused = linkTo({ view: "ranking", prefix: "", order: "refusals", spanMs: 600_000, untilMs: 0 });
/** As in the alert `LockmgrWaitsTimingOut`. */
const timeoutsPerMinuteMax = 6;

export function Overview({ cluster, usage }: { cluster: Live<Cluster>; usage: Usage | null }): JSX.Element {
  const summary = useQueueSummary();
  const stats = usePoll<Status>("v1/status", slowPollMs).value?.stats;
  const activity = usePoll<Activity>("v1/activity", slowPollMs);
  const timeouts = activity.value && timeoutsOfLastMinute(activity.value);
  const queues = summary.value;
  const node = cluster.value?.node;
  const tolerated = cluster.value?.health.tolerated_failures;
  return (
    <>
      <Heading title="Overview">
        {node && (
          <p class="muted">
            {node.node_id} · version {node.version} · up for {age(node.uptime_ms)}
          </p>
        )}
      </Heading>
      <QueueTable summary={summary} />
      <dl class="tiles">
        <Tile title="Leader" value={cluster.value && (cluster.value.leader || "none")}>
          {node && `term ${node.term}`}
          {tolerated !== undefined && ` · tolerates ${counted(tolerated, "failure")}`}
        </Tile>
        <Tile title="Held locks" value={stats && count(stats.locks)}>
          <a href="#/clients">{stats ? counted(stats.leases, "lease") : "leases"}</a>
        </Tile>
        <Tile title="Queues" value={queues && `${queues.isComplete ? "" : "≥ "}${count(queues.known.size)}`}>
          <a href="#/waits">who waits for whom</a>
        </Tile>
        <Tile
          title="Timed-out waits"
          value={timeouts === null ? null : `${count(timeouts)} / min`}
          isHigh={(timeouts ?? 0) > timeoutsPerMinuteMax}
        >
          <a href={mostRefused}>ranking of locks</a>
        </Tile>
        <Tile title="Lock table" value={usage && `${Math.floor(100 * shareOf(usage))} %`}>
          {usage && <Meter share={shareOf(usage)} isBad={usage.table_full} />}
          {usage && `of ${bytes(usage.table_bytes_max)}`}
        </Tile>
        <Tile title="Disk of this node" value={node && `${node.disk_used_percent} %`}>
          {node && <Meter share={node.disk_used_percent / 100} isBad={node.disk_low} />}
          {node && `${bytes(node.data_bytes)} of data`}
        </Tile>
      </dl>
      <Warnings cluster={cluster} usage={usage} />
      {cluster.value && <FollowerNote cluster={cluster.value} />}
      <Charts activity={activity} />
      <BusiestClients cluster={cluster} usage={usage} />
      <Panel
        title="Nodes"
        note="Lag and last contact as the leader sees them, round trips from this node"
        live={cluster}
      >
        {(value) => <Table rows={nodesOf(value)} keyOf={({ id }) => id} columns={columns} empty="" />}
      </Panel>
    </>
  );
}

const shareOf = ({ table_bytes, table_bytes_max }: Usage): number => table_bytes / table_bytes_max;

interface TileProps {
  readonly title: string;
  readonly value: string | null | undefined;
  readonly isHigh?: boolean;
  readonly children: ComponentChildren;
}

const Tile = (props: TileProps): JSX.Element => (
  <div>
    <dt>{props.title}</dt>
    <dd class={props.isHigh ? "value warn" : "value"}>{props.value ?? unknown}</dd>
    <dd class="muted">{props.children}</dd>
  </div>
);

function FollowerNote({ cluster }: { cluster: Cluster }): JSX.Element | null {
  const leader = nodesOf(cluster).find(({ id }) => id === cluster.leader);
  if (leader === undefined || leader.isSelf) return null;
  return (
    <p class="muted">
      These rates count only the requests to this node. Most clients use{" "}
      {leader.consoleUrl === null ? "the leader" : <a href={leader.consoleUrl}>the leader</a>}.
    </p>
  );
}

function Charts({ activity }: { activity: Live<Activity> }): JSX.Element {
  const ifUsed = (field: "p50Ms" | "p99Ms") => (sample: Sample) => (sample.requests === 0 ? null : sample[field]);
  return (
    <div class="pair">
      <Panel title="Requests per second" note="This node" live={activity}>
        {({ samples, intervalMs }) => (
          <Chart
            samples={samples}
            format={count}
            series={[
              { name: "requests", colour: "accent", read: ({ requests }) => (1_000 * requests) / intervalMs },
              { name: "errors", colour: "bad", read: ({ errors }) => (1_000 * errors) / intervalMs },
            ]}
          />
        )}
      </Panel>
      <Panel title="Latency" note="This node, without waiting for locks" live={activity}>
        {({ samples }) => (
          <Chart
            samples={samples}
            format={span}
            series={[
              { name: "median", colour: "accent", read: ifUsed("p50Ms") },
              { name: "99th percentile", colour: "warn", read: ifUsed("p99Ms") },
            ]}
          />
        )}
      </Panel>
    </div>
  );
}

const spanIfKnown = (ms: number | null | undefined): string => (typeof ms === "number" ? span(ms) : unknown);

const columns: readonly Column<Node>[] = [
  {
    title: "Node",
    cell: ({ id, isSelf, consoleUrl }) => (
      <>
        <b>{consoleUrl === null ? id : <a href={consoleUrl}>{id}</a>}</b>{" "}
        {isSelf && <span class="badge">this node</span>}
      </>
    ),
  },
  { title: "Region", cell: ({ region }) => <span class="badge">{region}</span> },
  {
    title: "State",
    cell: ({ isReachable, member }) => (
      <span class={`badge ${!isReachable ? "bad" : member?.role === "leader" ? "accent" : "good"}`}>
        {isReachable ? (member?.role ?? "reachable") : "unreachable"}
      </span>
    ),
  },
  { title: "Lag in entries", kind: "number", cell: ({ member }) => (member ? count(member.lag) : unknown) },
  { title: "Last contact", kind: "number", cell: ({ lastContactMs }) => spanIfKnown(lastContactMs) },
  { title: "Round trip", kind: "number", cell: ({ roundTripMs }) => spanIfKnown(roundTripMs) },
  { title: "Version", kind: "number", cell: ({ member }) => member?.version || unknown },
];
