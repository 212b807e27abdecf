// The list of leases. A client usually has one, so this is also the list of clients.

import type { JSX } from "preact";
import { usePoll } from "../live.ts";
import { count } from "../model/format.ts";
import type { Lease, LeasePage } from "../model/responses.ts";
import { withQuery } from "../model/routes.ts";
import { type Column, Heading, Pager, Panel, Search, Table, usePages } from "../parts/layout.tsx";
import { ClientLink, Countdown, Metadata } from "../parts/values.tsx";

export function ClientsView({ owner }: { owner: string }): JSX.Element {
  const pages = usePages(owner);
  const leases = usePoll<LeasePage>(withQuery("v1/leases", { owner, ...pages.query }));
  const columns: readonly Column<Lease>[] = [
    {
      title: "Owner",
      cell: (lease) => (
        <>
          <ClientLink of={lease} />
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
  return (
    <>
      <Heading title="Clients">
        <Search label="Exact name of an owner" value={owner} route={(text) => ({ view: "clients", owner: text })} />
      </Heading>
      <Panel title="Leases" note="Oldest first" live={leases}>
        {({ leases: rows, next_page_token: next }) => (
          <>
            <Table
              rows={rows}
              keyOf={({ lease_id }) => lease_id}
              columns={columns}
              empty={next === "" ? "No lease was found." : "No match on this page. The next page searches further."}
            />
            <Pager pages={pages} next={next} />
          </>
        )}
      </Panel>
    </>
  );
}
