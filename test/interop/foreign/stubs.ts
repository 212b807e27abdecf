// Runs the programs in `go` and `python`, which use nothing but generated stubs, against one node, three nodes, and
// nodes with TLS and an access file.

import { join } from "node:path";
import { buildOnce } from "../../support/cache.ts";
import { at, type ClusterOptions, withCluster } from "../../support/nodes/cluster.ts";
import {
  kill,
  launch,
  planSites,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { isFree } from "../../support/nodes/ports.ts";
import { patienceMs } from "../../support/patience.ts";
import { protect } from "../../support/protection.ts";
import type { Report } from "../../support/report.ts";
import { type RunOptions, run } from "../../support/run.ts";
import { buildGoClient, buildPythonClient } from "../../support/toolchains.ts";

const defaultPorts = { grpcPort: 9090, httpPort: 8080, regionPort: 9091 };
/** Longer than the timeouts of the programs, so that they can report what they wait for. */
const programMsMax = 5 * patienceMs;

const buildPrograms = buildOnce("stubs", async () =>
  Object.entries({ go: await buildGoClient(), python: await buildPythonClient() }),
);

/** Runs both programs against these addresses of one cluster. */
export async function runStubPrograms(
  report: Report,
  where: string,
  addresses: readonly string[],
  env: RunOptions["env"] = {},
): Promise<void> {
  await Promise.all(
    (await buildPrograms()).map(async ([name, { command, reason }]) => {
      const rule = `the ${name} client against ${where}`;
      if (command === null) return report.skip(rule, reason);
      const [program = "", ...args] = [...command, ...addresses];
      report.program(rule, await run(program, args, { env, withinMs: programMsMax }));
    }),
  );
}

export async function runStubs(report: Report): Promise<void> {
  await buildPrograms();
  const runPrograms = (where: string, sites: readonly Site[], env: RunOptions["env"] = {}) => {
    const addresses = sites.map(({ grpc }) => grpc);
    return runStubPrograms(report, where, addresses, env);
  };
  const onCluster = (where: string, options: ClusterOptions, env: RunOptions["env"] = {}) =>
    withCluster(options, ({ sites }) => runPrograms(where, sites, env));
  const onDefaultNode = async () => {
    const node = await untilReady(launch(await siteWithDefaults()));
    await runPrograms("one node with default settings", [node.site]).finally(() => kill(node));
  };
  const { node: env, ...proofs } = protect(temporaryDirectory());
  // The programs mostly wait for heartbeats, so several run at a time.
  await Promise.all([
    onDefaultNode(),
    ...Object.entries(proofs).map(([proof, client]) =>
      onCluster(`a node that needs a ${proof}`, { size: 1, env }, client),
    ),
  ]);
  // Requests during an election wait for the next leader instead of failing.
  await onCluster("three nodes", { size: 3, env: { QUORUM_TIMEOUT_MS: String(patienceMs) } });
}

/** A node with default settings, or with other ports if the default ones are in use. */
async function siteWithDefaults(): Promise<Site> {
  const directory = temporaryDirectory();
  const free = await Promise.all(Object.values(defaultPorts).map(isFree));
  if (!free.every(Boolean)) {
    console.log("the default ports 9090, 9091 and 8080 are in use; using other ports");
    return at(await planSites(1, directory), 0);
  }
  const { grpcPort, httpPort, regionPort } = defaultPorts;
  const dataDir = join(directory, "data");
  return {
    nodeId: "node-1",
    region: 0,
    dataDir,
    grpcPort,
    httpPort,
    regionPort,
    grpc: `127.0.0.1:${grpcPort}`,
    http: `http://127.0.0.1:${httpPort}`,
    env: { DATA_DIR: dataDir },
  };
}
