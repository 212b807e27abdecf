// `npm run cluster`: starts three nodes on this machine, prints their addresses and logs, and stops them on Ctrl-C.
// Their data stays in ./data/cluster. A node that ends is not restarted, to show how the others continue.

import { join } from "node:path";
import { host, portsFrom, portVariables, readArguments, runNodes, stopWith, tableOf } from "./node-group.ts";
import { root, setUp } from "./setup.ts";

const usage = `npm run cluster [-- --base-port PORT] [--data-dir DIR]

Starts the nodes n1, n2 and n3. Node n uses these ports, with base port P (default 9090):
  gRPC           P + 100 (n - 1)
  between nodes  gRPC port + 1
  HTTP           gRPC port - 1010`;

const values = readArguments(
  {
    "base-port": { type: "string", default: "9090" },
    "data-dir": { type: "string", default: join(root, "data", "cluster") },
  },
  usage,
);
const basePort = Number(values["base-port"]);
if (!Number.isInteger(basePort) || basePort < 1034 || basePort > 65_000)
  stopWith("--base-port must be from 1034 to 65000", usage);

const sites = [1, 2, 3].map((number) => ({
  id: `n${number}`,
  ...portsFrom(basePort + 100 * (number - 1)),
  dataDir: join(values["data-dir"], `n${number}`),
}));

const nodes = sites.map((site) => ({
  name: site.id,
  env: {
    NODE_ID: site.id,
    ...portVariables(site),
    RAFT_PEERS: sites
      .filter((other) => other !== site)
      .map((other) => `${other.id}:${host}:${other.regionPort}`)
      .join(","),
    DATA_DIR: site.dataDir,
  },
}));

const rows = sites.map(({ id, grpcPort, httpPort, regionPort, dataDir }) => [
  id,
  `localhost:${grpcPort}`,
  `http://localhost:${httpPort}`,
  `localhost:${regionPort}`,
  dataDir,
]);

await setUp();
console.log(`\n${tableOf([["node", "gRPC", "HTTP", "between nodes", "data"], ...rows])}\n`);
console.log("The cluster is ready when a node logs: this node is the leader");
console.log("Press Ctrl-C to stop all nodes. Kill one to see how the others continue.\n");
runNodes(nodes);
