// `npm run regions`: starts three regions on this machine, prints the addresses and logs of their nodes, and stops them
// on Ctrl-C. `--latency` delays the traffic between regions, to simulate distance. A node that ends is not restarted,
// to show how the others continue.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { host, portsFrom, portVariables, readArguments, runNodes, stopWith, tableOf } from "./node-group.ts";
import { setUp } from "./setup.ts";

const regionNames = ["us-east-1", "us-west-2", "eu-west-1"];
const nodesMax = 7;

const usage = `npm run regions [-- --nodes N] [--latency MS] [--base-port PORT] [--data-dir DIR]

Starts the regions ${regionNames.join(", ")} with N nodes each, from 1 (default) to ${nodesMax}.
Node n of region r uses these ports, with base port P (default 9090):
  gRPC           P + 100 (r - 1) + 10 (n - 1)
  between nodes  gRPC port + 1
  HTTP           gRPC port - 1010

--latency 40ms adds 40 ms to every round trip between regions.
--data-dir DIR keeps the data. By default it is in a temporary directory, which is removed at the end.`;

const values = readArguments(
  {
    nodes: { type: "string", default: "1" },
    latency: { type: "string", default: "0" },
    "base-port": { type: "string", default: "9090" },
    "data-dir": { type: "string" },
  },
  usage,
);
const basePort = numberFrom("base-port", { min: 1034, max: 65_000 });
const nodesPerRegion = numberFrom("nodes", { min: 1, max: nodesMax });
const latencyMs = numberFrom("latency", { min: 0, max: 10_000 });

function numberFrom(name: "base-port" | "nodes" | "latency", { min, max }: { min: number; max: number }): number {
  const number = Number(values[name].replace(name === "latency" ? /ms$/ : "", ""));
  if (!Number.isInteger(number) || number < min || number > max)
    stopWith(`--${name} must be a whole number from ${min} to ${max}`, usage);
  return number;
}

await setUp();
const dataDir = values["data-dir"] ?? mkdtempSync(join(tmpdir(), "lockmgr-regions-"));

const sites = regionNames.flatMap((region, r) =>
  Array.from({ length: nodesPerRegion }, (_, n) => ({
    region,
    id: `node-${n + 1}`,
    name: nodesPerRegion === 1 ? region : `${region}/node-${n + 1}`,
    ...portsFrom(basePort + 100 * r + 10 * n),
    dataDir: join(dataDir, region, `node-${n + 1}`),
  })),
);

/** The port through which other regions connect to a node. */
const portsBetweenRegions = new Map<(typeof sites)[number], number>();
const { startProxy } = await import("../dist/test/support/nodes/tcp-proxy.js");
for (const site of sites) {
  if (latencyMs > 0) {
    const cable = await startProxy(site.regionPort);
    for (const direction of ["there", "back"] as const)
      cable.treat(direction, { type: "pass", delayMs: latencyMs / 2 });
    portsBetweenRegions.set(site, cable.port);
  } else portsBetweenRegions.set(site, site.regionPort);
}

const nodes = sites.map((site) => {
  const siblings = sites.filter((other) => other.region === site.region && other !== site);
  const elsewhere = sites.filter((other) => other.region !== site.region);
  return {
    name: site.name,
    env: {
      NODE_ID: site.id,
      REGION_ID: site.region,
      ...portVariables(site),
      RAFT_PEERS: siblings.map((other) => `${other.id}:${host}:${other.regionPort}`).join(","),
      REGION_PEERS: elsewhere.map((other) => `${other.region}:${host}:${portsBetweenRegions.get(other)}`).join(","),
      DATA_DIR: site.dataDir,
    },
  };
});

const rows = sites.map(({ region, id, grpcPort, httpPort, regionPort }) => [
  region,
  id,
  `localhost:${grpcPort}`,
  `http://localhost:${httpPort}`,
  `localhost:${regionPort}`,
]);
console.log(`\n${tableOf([["region", "node", "gRPC", "HTTP", "between nodes"], ...rows])}\n`);
if (latencyMs > 0) console.log(`Added latency between regions: ${latencyMs} ms per round trip.`);
console.log(values["data-dir"] === undefined ? "The data is removed at the end." : `The data stays in ${dataDir}.`);
console.log("The cluster is ready when a node logs: this node is the leader");
console.log("Press Ctrl-C to stop all nodes. Kill the nodes of one region to see how the others continue.\n");
runNodes(nodes, {
  atEnd: () => {
    if (values["data-dir"] === undefined) rmSync(dataDir, { recursive: true, force: true });
  },
});
