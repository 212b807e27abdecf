// The principals with their usage, and the list of leases. A client usually has one lease, so this is also the list of
// clients.

import type { JSX } from "preact";
import { type Live, usePoll } from "../live.ts";
import { bytes, count } from "../model/format.ts";
import { bytesLimitOf, hasReached } from "../model/quotas.ts";
import type { Cluster, Lease, LeasePage, PrincipalUsage, Usage } from "../model/responses.ts";
import { linkTo, type Route, withQuery } from "../model/routes.ts";
import { Choice, type Column, Heading, Panel, Search, Table, useNone } from "../parts/layout.tsx";
import { PagedTable, pageOf, pageSize, usePages } from "../parts/pages.tsx";
import { ClientLink, Countdown, Metadata, Name, Principal } from "../parts/values.tsx";

const orders = [
  ["locks", "Most locks"],
  ["id", "Oldest"],
] as const;

interface ClientsProps {
  readonly route: Extract<Route, { view: "clients" }>;
  readonly usage: Live<Usage>;
  readonly cluster: Cluster | null;
}

export function ClientsView({ route, usage, cluster }: ClientsProps): JSX.Element {
  const { search, owner, principal, order } = route;
  const pages = usePages();
  const none = useNone();
  const leases = usePoll<LeasePage>(
    withQuery("v1/leases", { owner_contains: search, owner, principal, order, ...pages.query }),
  );
  const columns: readonly Column<Lease>[] = [
    {
      title: "Owner",
      cell: (lease) => (
        <>
          <ClientLink of={lease} /> <Principal name={lease.principal} />
          <Metadata text={lease.metadata} />
        </>
      ),
    },
    { title: "Lease", kind: "number", cell: ({ lease_id }) => lease_id },
    { title: "Locks", kind: "number", cell: ({ locks }) => count(locks) },
    {
      title: "Waiting requests",
      kind: "number",
      cell: ({ waiting }) => (waiting === 0 ? "–" : <span class="badge warn">{count(waiting)} waiting</span>),
    },
    { title: "Expires in", cell: (lease) => <Countdown of={lease} atMs={leases.atMs} /> },
  ];
  const table = { keyOf: ({ lease_id }: Lease) => lease_id, columns, empty: none("No lease was found") };
  const filter = (owner !== "" || principal !== "") && (
    <>
      Only those of <Name text={owner} />
      {owner !== "" && principal !== "" && " and "}
      <Name text={principal} /> · <a href={linkTo({ ...route, owner: "", principal: "" })}>Show all</a>
    </>
  );
  return (
    <>
      <Heading title="Clients">
        <Search
          label="Part of an owner's name"
          value={search}
          route={(text) => ({ ...route, search: text, owner: "" })}
        />
        <Choice
          label="Sort by"
          options={orders}
          value={order}
          choose={(chosen) => location.replace(linkTo({ ...route, order: chosen }))}
        />
      </Heading>
      <Principals usage={usage} cluster={cluster} only={principal} />
      <Panel title="Leases" note={filter} live={leases}>
        {({ leases: rows, next_page_token: next }) => (
          <>
            {order === "id" ? (
              <PagedTable {...table} {...{ rows, pages, next }} />
            ) : (
              <Table {...table} rows={rows} empty={next === "" ? table.empty : "Not all leases were examined."} />
            )}
            {order === "locks" && (next !== "" || rows.length === pageSize) && (
              <footer class="muted">These are the first {rows.length}. Search, or sort by age to see all pages.</footer>
            )}
          </>
        )}
      </Panel>
    </>
  );
}

const principalsPerPage = 10;

/** There are no principals without an access file. */
function Principals({ usage, cluster, only }: Omit<ClientsProps, "route"> & { only: string }): JSX.Element | null {
  const pages = usePages("principals");
  const all = (usage.value?.principals ?? []).filter(({ principal }) => only === "" || principal === only);
  if (all.length === 0) return null;
  return (
    <Panel title="Principals" note="Usage and limits, the largest first" live={usage}>
      {() => (
        <PagedTable
          {...pageOf(all, pages, principalsPerPage)}
          pages={pages}
          keyOf={({ principal }) => principal}
          columns={usageColumns(cluster)}
          empty=""
        />
      )}
    </Panel>
  );
}

const quotaColumn = (title: string, kind: "leases" | "locks" | "waiting"): Column<PrincipalUsage> => ({
  title,
  kind: "number",
  cell: ({ [kind]: used, limits }) => {
    const limit = limits?.[kind];
    if (limit === undefined) return count(used);
    return <span class={used >= limit ? "badge bad" : ""}>{`${count(used)} of ${count(limit)}`}</span>;
  },
});

/** Each node counts these by itself, and reports only that a limit has rejected a call. */
const rateColumn = (
  title: string,
  kind: "watches" | "per_second",
  cluster: Cluster | null,
): Column<PrincipalUsage> => ({
  title,
  kind: "number",
  cell: (usage) => {
    const limit = usage.limits?.[kind];
    const text = limit === undefined ? "limit" : `limit of ${count(limit)}`;
    if (hasReached(usage, kind, cluster)) return <span class="badge bad">{text} reached</span>;
    return limit === undefined ? "no limit" : text;
  },
});

const usageColumns = (cluster: Cluster | null): readonly Column<PrincipalUsage>[] => [
  { title: "Principal", cell: ({ principal }) => <Principal name={principal} /> },
  quotaColumn("Leases", "leases"),
  quotaColumn("Locks", "locks"),
  quotaColumn("Waiting requests", "waiting"),
  rateColumn("Watches", "watches", cluster),
  rateColumn("Requests per second", "per_second", cluster),
  {
    title: "Lock table",
    kind: "number",
    cell: (usage) => {
      const limit = bytesLimitOf(usage);
      return (
        <span class={usage.full || hasReached(usage, "bytes", cluster) ? "badge bad" : ""}>
          {bytes(usage.bytes)}
          {limit !== undefined && ` of ${bytes(limit)}`}
        </span>
      );
    },
  },
];
