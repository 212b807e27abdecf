// `npm run interop`: tests clients in other languages and third-party tools against one node and against three, and
// the fencing guards and the examples with real stores. `npm run interop -- LANGUAGE [WORD]` tests only the client
// library of one language, with the rules that contain the word. `npm run interop -- console` tests only the web
// console.

import { join } from "node:path";
import { at, startCluster } from "../cluster/cluster.ts";
import {
  kill,
  launch,
  planSites,
  removeDirectory,
  type Site,
  temporaryDirectory,
  untilReady,
} from "../cluster/node-process.ts";
import { isFree } from "../cluster/ports.ts";
import { runPage } from "../docs/run-page.ts";
import { patienceMs } from "../patience.ts";
import { runClients } from "./clients/languages.ts";
import { runConsole } from "./console/rules.ts";
import { runGuards } from "./guards.ts";
import { runH2spec } from "./h2spec.ts";
import { protect } from "./protection.ts";
import { newReport } from "./report.ts";
import { type RunOptions, run } from "./run.ts";
import { runSchemathesis } from "./schemathesis.ts";
import {
  buildGoClient,
  buildPythonClient,
  installGrpcurl,
  installH2spec,
  installSchemathesis,
  pathWithTools,
} from "./toolchains.ts";

const defaultPorts = { grpcPort: 9090, httpPort: 8080, regionPort: 9091 };
/** Longer than the timeouts of the programs, so that they can report what they wait for. */
const programMsMax = 5 * patienceMs;

const report = newReport();
const [language, word] = process.argv.slice(2);
if (language === undefined || language === "console") {
  console.log("the web console in Chromium");
  await runConsole(report);
  if (language !== undefined) finish();
}

console.log("\nclient libraries");
await runClients(report, language, word);
if (language !== undefined) finish();

console.log("\ninstalling clients (the first time takes minutes)");
const grpcurl = await installGrpcurl();
const programs = [
  { name: "go", toolchain: await buildGoClient() },
  { name: "python", toolchain: await buildPythonClient() },
];

for (const page of ["docs/COMPATIBILITY.md", "docs/SECURITY.md"]) {
  const rule = `grpcurl and curl get the responses that ${page} shows`;
  if (grpcurl.command === null) report.skip(rule, grpcurl.reason);
  else {
    process.env.PATH = pathWithTools();
    await report.rule(rule, () => runPage(page));
  }
}

await runH2spec(report, await installH2spec());

console.log("\none node with default settings");
const site = await siteWithDefaults();
const node = await untilReady(launch(site));
try {
  await runPrograms("one node", [site.grpc]);
  console.log("\nguards with real stores, and the examples");
  await runGuards(report, site.grpc);
  // This is last because it leaves locks behind.
  await runSchemathesis(report, await installSchemathesis(), site.http);
} finally {
  await kill(node);
}

console.log("\nthree nodes");
const cluster = await startCluster({
  size: 3,
  // Requests during an election wait for the next leader instead of failing.
  env: { QUORUM_TIMEOUT_MS: String(patienceMs) },
});
try {
  await runPrograms(
    "three nodes",
    cluster.sites.map(({ grpc }) => grpc),
  );
} finally {
  await cluster.stop();
}

console.log("\nnodes with TLS and an access file");
const directory = temporaryDirectory();
const { node: env, ...proofs } = protect(directory);
for (const [proof, client] of Object.entries(proofs)) {
  const guarded = await startCluster({ size: 1, env });
  try {
    const addresses = guarded.sites.map(({ grpc }) => grpc);
    await runPrograms(`a node that needs a ${proof}`, addresses, client);
  } finally {
    await guarded.stop();
  }
}
removeDirectory(directory);

finish();

function finish(): never {
  console.log(`\n${report.sum()}`);
  process.exit(report.failures() > 0 ? 1 : 0);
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

async function runPrograms(where: string, addresses: readonly string[], env: RunOptions["env"] = {}): Promise<void> {
  for (const { name, toolchain } of programs) {
    const rule = `the ${name} client against ${where}`;
    if (toolchain.command === null) {
      report.skip(rule, toolchain.reason);
      continue;
    }
    const [program = "", ...args] = toolchain.command;
    report.program(rule, await run(program, [...args, ...addresses], { env, withinMs: programMsMax }));
  }
}
