// The warnings of all members.

import type { JSX } from "preact";
import type { Live } from "../live.ts";
import type { Cluster, Usage } from "../model/responses.ts";
import { Empty, Panel } from "./layout.tsx";

export const Warnings = ({ cluster }: { cluster: Live<Cluster>; usage: Usage | null }): JSX.Element => (
  <Panel title="Warnings" note="Of all members, as in lockmgr health" live={cluster}>
    {({ health }) =>
      // Behind a load balancer, a node of an earlier version may respond.
      health === undefined ? (
        <Empty>Unknown, because the node that has responded needs an upgrade.</Empty>
      ) : health.warnings.length === 0 ? (
        <Empty>No warnings.</Empty>
      ) : (
        <ul class="warnings">
          {health.warnings.map(({ node_ids, message, remedy }) => (
            <li key={`${node_ids} ${message}`}>
              <b>{node_ids.join(", ")}:</b> {message}; <span class="muted">{remedy}</span>
            </li>
          ))}
        </ul>
      )
    }
  </Panel>
);
