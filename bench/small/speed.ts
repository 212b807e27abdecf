// Throughput and latency against the peers. The nodes of all sides run through all rounds: new nodes of lockmgr need
// many seconds of load to reach their speed, and paused ones elect a leader. So the table shows what resting sides take.

import { measureRounds, type Row } from "../rounds.ts";
import { nodesText } from "../table.ts";
import type { Run } from "./options.ts";

/** The heaviest load comes first: it warms up the code that all loads use. */
const questions = [
  { row: "shared-sessions", text: "256 clients on shared sessions", kind: "ownLocks", clients: 256, unit: "pairs/s" },
  { row: "unary", text: "256 clients, unary", kind: "unary", clients: 256, unit: "pairs/s" },
  { row: "one-lock", text: "64 clients wait for one lock", kind: "oneLock", clients: 64, unit: "grants/s" },
  { row: "one-client", text: "one client, p50 of a pair", kind: "ownLocks", clients: 1, unit: "ms" },
  { row: "sdk-client", text: "one client of the SDK, p50 of a pair", kind: "sdkClient", clients: 1, unit: "ms" },
  { row: "no-wait", text: "withLock without waiting for the release, p50", kind: "noWait", clients: 1, unit: "ms" },
] as const;

export async function measureSpeed(run: Run, nodes: number): Promise<void> {
  const sides = run.sides();
  const size = nodesText(nodes).toLowerCase();
  const asked = questions
    .filter(({ row }) => run.rows.includes(row) && (row !== "unary" || nodes === 1))
    .flatMap((question) =>
      sides.flatMap((side) => {
        const system = side[question.kind];
        if (system === undefined || nodes > system.nodesMax) return [];
        const load = { ...question, side: side.name, system };
        // The other systems wait for their releases, so this row is compared only with lockmgr itself.
        return system === side.noWait && side.sdkClient
          ? [load, { ...load, side: "waiting", system: side.sdkClient }]
          : [load];
      }),
    );
  // One load can answer two questions.
  const loads = new Map(asked.map((load) => [`${load.system.name} ${load.clients}`, load]));
  const onRow = (row: Row): void => {
    for (const { text, side, system, clients, unit } of asked) {
      if (system.name !== row.system || clients !== row.clients) continue;
      const question = `${text}, ${size}`;
      run.record({ question, side, unit, value: unit === "ms" ? row.p50 : row.pairsPerSecond });
      for (const error of row.errors) run.warn(`${question}, ${side}: ${error}`);
      if (row.limit && row.limit !== "machine") run.warn(`${question}, ${side}: limited by ${row.limit}`);
    }
  };
  const rows = await measureRounds([...loads.values()], { ...run, nodes, rate: null, onRow });
  const running = sides.filter(({ name }) => asked.some(({ side }) => side === name));
  // Of more sides, several rest at the same time.
  if (running.length !== 2) return;
  for (const { name } of running) {
    const shares = rows.filter(({ system }) => !system.startsWith(name)).map(({ restingShare }) => restingShare);
    const value = (100 * shares.reduce((sum, share) => sum + share, 0)) / shares.length;
    run.record({ question: `share of the machine while resting, ${size}`, side: name, unit: "%", value });
  }
}
