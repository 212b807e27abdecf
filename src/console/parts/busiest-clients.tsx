// The clients that send the most calls.

import type { JSX } from "preact";
import type { Live } from "../live.ts";
import { count } from "../model/format.ts";
import type { BusyClient, Cluster } from "../model/responses.ts";
import { allClients, linkTo } from "../model/routes.ts";
import { visibleName } from "../model/text.ts";
import { type Column, Empty, Panel, Table } from "./layout.tsx";
import { Name, Principal } from "./values.tsx";

const unknown = "–";

export function BusiestClients({ cluster }: { cluster: Live<Cluster> }): JSX.Element {
  const isRestricted = cluster.value?.busiest_clients?.principal !== undefined;
  const note = `This node, over five seconds${isRestricted ? "; only the clients of your principal" : ""}`;
  return (
    <Panel title="Busiest clients" note={note} live={cluster}>
      {({ busiest_clients: busiest }) =>
        busiest === undefined ? (
          <Empty>Unknown, because the node that has responded needs an upgrade.</Empty>
        ) : (
          <Table
            rows={busiest.clients}
            keyOf={(_, index) => index}
            columns={clientColumns}
            empty={busiest.measured ? "No calls." : "Not measured yet."}
          />
        )
      }
    </Panel>
  );
}

const clientColumns: readonly Column<BusyClient>[] = [
  {
    title: "Owner",
    cell: ({ owner }) =>
      owner === "" ? (
        unknown
      ) : (
        <a class="name" href={linkTo({ ...allClients, owner })} title={visibleName(owner)}>
          <Name text={owner} />
        </a>
      ),
  },
  { title: "Address", cell: ({ address }) => address || unknown },
  { title: "Principal", cell: ({ principal }) => (principal === "" ? unknown : <Principal name={principal} />) },
  {
    title: "Calls per second",
    kind: "number",
    cell: ({ calls_per_second: rate }) => (rate < 10 ? rate.toFixed(1) : count(Math.round(rate))),
  },
];
