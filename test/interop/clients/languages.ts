// Runs one table of scenarios for the clients of all languages, which shows that they behave alike.

import { fileURLToPath } from "node:url";
import { buildOnce } from "../../support/cache.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { openCollector } from "../../support/nodes/collector.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import type { Toolchain } from "../../support/toolchains.ts";
import { buildGoDriver, goChecks, goLinters, goPageChecks } from "./go.ts";
import { buildJavaDriver, javaChecks, javaLinters, javaPageChecks } from "./java.ts";
import { kotlinChecks } from "./kotlin.ts";
import { runInNamespace } from "./networks/namespace.ts";
import { buildPythonDriver, pythonChecks, pythonLinters, pythonPageChecks } from "./python.ts";
import { reactorChecks } from "./reactor.ts";
import { runScenarios, type Scenario, type Service } from "./scenario.ts";
import { accidentScenarios } from "./scenarios/accidents.ts";
import { blockScenarios } from "./scenarios/blocks.ts";
import { connectionScenarios } from "./scenarios/connections.ts";
import { electionScenarios } from "./scenarios/elections.ts";
import { endingScenarios } from "./scenarios/endings.ts";
import { faultScenarios } from "./scenarios/faults.ts";
import { handOverScenarios } from "./scenarios/hand-over.ts";
import { holderScenarios } from "./scenarios/holders.ts";
import { lifecycleScenarios } from "./scenarios/lifecycle.ts";
import { lockScenarios } from "./scenarios/locks.ts";
import { loopScenarios } from "./scenarios/loops.ts";
import { moveScenarios } from "./scenarios/moves.ts";
import { observerScenarios } from "./scenarios/observer.ts";
import { outageScenarios } from "./scenarios/outages.ts";
import { partitionScenarios } from "./scenarios/partitions.ts";
import { profileScenarios } from "./scenarios/profiles.ts";
import { queryScenarios } from "./scenarios/queries.ts";
import { releaseScenarios } from "./scenarios/releases.ts";
import { watchScenarios } from "./scenarios/watches.ts";
import { runTogether } from "./together.ts";

interface Language {
  /** Builds the driver. Without the tools of the language there is no command; a broken client throws. */
  readonly driver: () => Promise<Toolchain>;
  /** An argument with which the driver uses a second interface of the client. */
  readonly variant?: string;
  /** The linters, the type checker, and the comparison of the stubs with the schema. */
  readonly linters?: Readonly<Record<string, () => Promise<void>>>;
  /** Further rules for this language only. */
  readonly checks?: Checks;
  /** Those that run the examples of its pages. */
  readonly pageChecks?: Checks;
}

/** `endpoint` is the address of the node of `service`. */
type Checks = Readonly<Record<string, (endpoint: string, service: Service) => Promise<void>>>;

const typescriptDriver = fileURLToPath(new URL("typescript-driver.js", import.meta.url));

export const languages: Readonly<Record<"typescript" | "python" | "go" | "java", Language>> = {
  typescript: { driver: async () => ({ command: [process.execPath, typescriptDriver], reason: "" }) },
  python: {
    driver: buildPythonDriver,
    variant: "asyncio",
    linters: pythonLinters,
    checks: pythonChecks,
    pageChecks: pythonPageChecks,
  },
  go: { driver: buildOnce("go-driver", buildGoDriver), linters: goLinters, checks: goChecks, pageChecks: goPageChecks },
  java: {
    driver: buildOnce("java-driver", buildJavaDriver),
    linters: javaLinters,
    checks: javaChecks,
    pageChecks: { ...javaPageChecks, ...kotlinChecks, ...reactorChecks },
  },
};

const ofLoops = [...partitionScenarios, ...loopScenarios].map((each) => ({ ...each, rule: `loops: ${each.rule}` }));

const scenarios = [
  ...ofLoops,
  ...holderScenarios,
  ...endingScenarios,
  ...accidentScenarios,
  ...faultScenarios,
  ...outageScenarios,
  ...watchScenarios,
  ...connectionScenarios,
  ...electionScenarios,
  ...queryScenarios,
  ...lockScenarios,
  ...handOverScenarios,
  ...releaseScenarios,
  ...moveScenarios,
  ...lifecycleScenarios,
  ...profileScenarios,
  ...observerScenarios,
];

/** A variant shares the connection and the lease with the first interface. It differs in the calls of the program. */
const variantScenarios = [
  ...ofLoops,
  ...holderScenarios,
  ...electionScenarios,
  ...watchScenarios,
  ...queryScenarios,
  ...lockScenarios,
  ...handOverScenarios,
  ...releaseScenarios,
  ...lifecycleScenarios,
  ...profileScenarios,
  ...observerScenarios,
].filter(({ nodes }) => nodes === undefined);

/** Scenarios mostly wait, so several run at a time on the shared node. */
const concurrency = 4;

/** Runs the rules of one language that contain `word`. If that is its variant, the variant runs all scenarios. */
export async function runClient(report: Report, name: keyof typeof languages, word: string): Promise<void> {
  const { driver, variant, checks = {} } = languages[name];
  const { command, reason } = await driver();
  if (command === null) {
    report.skip(`the scenarios of the ${name} client`, reason);
    return;
  }
  const named = (all: readonly Scenario[], prefix: string) =>
    all
      .filter(({ rule }) => `${prefix}${rule}`.includes(word))
      .map((scenario) => ({ ...scenario, rule: `${name}: ${prefix}${scenario.rule}` }));
  const interfaces = [{ command, pending: named([...scenarios, ...blockScenarios(name)], "") }];
  if (variant !== undefined) {
    const pending = named(
      [...(word === variant ? scenarios : variantScenarios), ...blockScenarios(name)],
      `${variant}: `,
    );
    interfaces.push({ command: [...command, variant], pending });
  }
  const ownChecks = Object.fromEntries(Object.entries(checks).filter(([rule]) => rule.includes(word)));
  const count = interfaces.flatMap(({ pending }) => pending).length + Object.keys(ownChecks).length;
  if (count === 0) throw new Error(`no rule of ${name} contains "${word}"`);
  const runAll = async (size: Scenario["nodes"], service: Service) => {
    for (const { command, pending } of interfaces) {
      // The loops share one iterator, so each scenario runs once.
      const queue = pending.filter(({ nodes }) => nodes === size).values();
      const loops = Array.from({ length: size === undefined ? concurrency : 1 });
      await Promise.all(loops.map(() => runScenarios(report, queue, command, service)));
    }
  };
  const runAlone = async (size: 1 | 3) => {
    if (!interfaces.some(({ pending }) => pending.some(({ nodes }) => nodes === size))) return;
    await withCluster({ size }, (cluster) => runAll(size, { cluster }));
  };
  const runShared = async (service: Service) => {
    await runAll(undefined, service);
    await runChecks(report, name, ownChecks, service);
  };
  await Promise.all([runAlone(3), runAlone(1), withTracedNode(runShared)]);
}

async function runChecks(report: Report, name: string, checks: Checks, service: Service): Promise<void> {
  for (const [rule, check] of Object.entries(checks)) {
    await report.rule(`${name}: ${rule}`, () => check(at(service.cluster.sites, 0).grpc, service));
  }
}

/** Runs the linters of the languages whose name contains `word`. */
export async function runLinters(report: Report, word: string): Promise<void> {
  const chosen = Object.entries(languages).filter(([name, { linters }]) => linters && name.includes(word));
  if (chosen.length === 0) throw new Error(`no language with its own linters contains "${word}"`);
  for (const [name, { driver, linters = {} }] of chosen) {
    const { command, reason } = await driver();
    if (command === null) report.skip(`the linters of the ${name} client`, reason);
    else for (const [rule, check] of Object.entries(linters)) await report.rule(`${name}: ${rule}`, check);
  }
}

/** Runs the examples in the pages of the languages whose name contains `word`. */
export async function runPages(report: Report, word: string): Promise<void> {
  const chosen = Object.entries(languages).filter(([name, { pageChecks }]) => pageChecks && name.includes(word));
  if (chosen.length === 0) throw new Error(`no language with pages of its own contains "${word}"`);
  for (const [name, { driver, pageChecks = {} }] of chosen) {
    const { command, reason } = await driver();
    if (command === null) report.skip(`the pages of the ${name} client`, reason);
    else await withCluster({ size: 1 }, (cluster) => runChecks(report, name, pageChecks, { cluster }));
  }
}

async function withTracedNode(use: (service: Service) => Promise<void>): Promise<void> {
  const { url, spans, close } = await openCollector();
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_EXPORTER_OTLP_PROTOCOL: "http/json",
    OTEL_EXPORTER_OTLP_TIMEOUT: String(patienceMs),
    OTEL_TRACES_SAMPLER: "parentbased_always_off",
    OTEL_BSP_SCHEDULE_DELAY: "20",
  };
  await withCluster({ size: 1, env }, (cluster) => use({ cluster, spans })).finally(close);
}

/** Runs the rule in which the clients of all languages use one cluster. */
export async function runAllLanguages(report: Report): Promise<void> {
  const commands = new Map<string, readonly string[]>();
  for (const [name, { driver }] of Object.entries(languages)) {
    const { command, reason } = await driver();
    if (command === null) report.skip(`the ${name} client together with the others`, reason);
    else commands.set(name, command);
  }
  const rule = "a bank keeps its money and an election has one leader at a time, while nodes are killed";
  await report.rule(`${[...commands.keys()].join(", ")}: ${rule}`, () => runTogether(commands));
}

/** Runs the rules for proxies and names that contain `word`. Each begins with its language and a colon. */
export async function runNetworks(report: Report, word: string): Promise<void> {
  const all = Object.entries(languages);
  const named = all.filter(([name]) => word.startsWith(`${name}:`));
  const drivers: Record<string, readonly string[]> = {};
  for (const [name, { driver }] of named.length > 0 ? named : all) {
    const { command, reason } = await driver();
    if (command === null) report.skip(`the rules for proxies and names in the ${name} client`, reason);
    else drivers[name] = command;
  }
  if (Object.keys(drivers).length > 0) await runInNamespace(report, drivers, word);
}

/** Runs the scenarios that a reverse proxy can affect, in the languages whose name contains `word`. */
export async function runThroughProxy(
  report: Report,
  proxy: string,
  service: Service,
  word: string,
  chosen: readonly Scenario[] = scenarios.filter(({ isForReverseProxies }) => isForReverseProxies),
): Promise<void> {
  for (const [name, { driver }] of Object.entries(languages).filter(([name]) => name.includes(word))) {
    const { command, reason } = await driver();
    const affected = chosen.map((scenario) => ({ ...scenario, rule: `${proxy}: ${name}: ${scenario.rule}` }));
    if (command === null) report.skip(`${proxy}: the scenarios of the ${name} client`, reason);
    else await runScenarios(report, affected, command, service);
  }
}
