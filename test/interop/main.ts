// Tests real nodes with clients in other languages and with third-party tools.
//
//   npm run interop                      all parts except the slow ones: schemathesis, released-examples, site and bugs
//   npm run interop -- PART              one part
//   npm run interop -- LANGUAGE WORD     the rules of one client library that contain the word
//   npm run interop -- python asyncio    all scenarios with the asyncio client, which otherwise runs a part of them
//   npm run interop -- networks WORD     the rules for proxies and names that contain it, such as "go:"
//   npm run interop -- protocol WORD     the rules of PROTOCOL.md that contain it, such as "go: C4"
//   npm run interop -- bugs WORD         the bugs that are planted in the clients, which those rules must find
//   npm run interop -- console WORD      the scenes with a stage of their own that contain it
//   npm run interop -- drills WORD       the incidents for the console whose name contains it
//   npm run interop -- partitions WORD   the rules for PARTITIONS.md that contain it, such as "go:" or "2000"
//   npm run interop -- plain-grpc WORD   the scenes for a holder without a library whose name contains it
//   npm run interop -- fencing WORD      the snippets of FENCING.md whose library contains it, or "all" of them
//   npm run interop -- migrations WORD   the migration tools of FENCING.md whose name contains it; only by name
//   npm run interop -- frameworks WORD   the examples for the web frameworks whose name contains it; only by name
//   npm run interop -- PART LANGUAGE     the part guards, lint, pages, proxies or released for one client library

import { runReleasedExamples } from "../released/programs/examples.ts";
import { runReleased } from "../released/programs/languages.ts";
import { at, withCluster } from "../support/nodes/cluster.ts";
import type { Site } from "../support/nodes/node-process.ts";
import { newReport } from "../support/report.ts";
import { installSchemathesis } from "../support/toolchains.ts";
import { runAllLanguages, runClient, runLinters, runNetworks, runPages } from "./clients/languages.ts";
import { runPeriodicJob } from "./clients/periodic-job.ts";
import { runBugs } from "./clients/protocol/planting.ts";
import { runProtocol } from "./clients/protocol/suite.ts";
import { runDrills } from "./console/drills.ts";
import { runConsole } from "./console/rules.ts";
import { runFencing } from "./fencing/main.ts";
import { runMigrations } from "./fencing/migrations/main.ts";
import { runSchemathesis } from "./foreign/schemathesis.ts";
import { runStubs } from "./foreign/stubs.ts";
import { runFrameworks } from "./frameworks/main.ts";
import { runGuards } from "./guards/main.ts";
import { runNodeVersions } from "./node/versions.ts";
import { runPartitions } from "./partitions/main.ts";
import { runPlainGrpc } from "./plain-grpc/main.ts";
import { runProxies } from "./proxies/rules.ts";
import { runQueues } from "./queues/main.ts";
import { runSite } from "./site/rules.ts";
import { runSpring } from "./spring/main.ts";

const report = newReport();
const [only, word = ""] = process.argv.slice(2);

const usualParts: Readonly<Record<string, () => Promise<void>>> = {
  lint: () => runLinters(report, word),
  java: () => runClient(report, "java", word),
  python: () => runClient(report, "python", word),
  protocol: () => runProtocol(report, word),
  console: () => runConsole(report, word),
  drills: () => runDrills(report, word),
  go: () => runClient(report, "go", word),
  typescript: () => runClient(report, "typescript", word),
  spring: () => runSpring(report, word),
  proxies: () => runProxies(report, word),
  pages: () => runPages(report, word),
  released: () => runReleased(report, word),
  networks: () => runNetworks(report, word),
  together: () => runAllLanguages(report),
  "periodic-job": () => runPeriodicJob(report, word),
  partitions: () => runPartitions(report, word),
  "plain-grpc": () => runPlainGrpc(report, word),
  stubs: () => runStubs(report),
  node: () => runNodeVersions(report, word),
  guards: () => withNode(({ grpc }) => runGuards(report, grpc, word)),
  fencing: () => runFencing(report, word),
  queues: () => runQueues(report, word),
};
const allParts: typeof usualParts = {
  ...usualParts,
  "released-examples": () => runReleasedExamples(report),
  migrations: () => runMigrations(report, word),
  frameworks: () => runFrameworks(report, word),
  site: () => runSite(report),
  bugs: () => runBugs(report, word),
  schemathesis: () => withNode(async ({ http }) => runSchemathesis(report, await installSchemathesis(), http)),
};

const chosen =
  only === undefined ? Object.entries(usualParts) : Object.entries(allParts).filter(([name]) => name === only);
if (chosen.length === 0) {
  console.error(`unknown part ${only}; use one of ${Object.keys(allParts).join(", ")}`);
  process.exit(64);
}

for (const [name, runPart] of chosen) {
  await runPart().catch((error: Error) =>
    report.fail(`the part ${name} runs completely`, error.stack ?? error.message),
  );
}
console.log(`\n${report.sum()}`);
process.exit(report.failures() > 0 ? 1 : 0);

function withNode(use: (site: Site) => Promise<void>): Promise<void> {
  return withCluster({ size: 1 }, ({ sites }) => use(at(sites, 0)));
}
