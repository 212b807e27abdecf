// Runs one scenario for one language. The client under test reaches each node through a proxy. The scenario observes
// and changes the service through another client, which has direct connections.
//
// Any process may stop for seconds, so leases last for minutes unless the scenario is about an expiry.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { inspect } from "node:util";
import { type Client, connect, type Leader } from "../../../src/client/index.ts";
import { at, type Cluster, untilStatusOf } from "../../support/nodes/cluster.ts";
import type { CollectedSpan } from "../../support/nodes/collector.ts";
import { startProxy, type TcpProxy } from "../../support/nodes/tcp-proxy.ts";
import { patienceMs, until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { assertSafe, despiteStalls } from "../../support/stalls.ts";
import type {
  CampaignFields,
  Command,
  ConnectFields,
  Driver,
  LockFields,
  Response,
  SeenEvent,
  Traced,
  WatchFields,
} from "./driver.ts";
import { type Loan, ReusedDriver } from "./reuse.ts";

export interface Scenario {
  readonly rule: string;
  /**
   * The size of a cluster that no other scenario uses at the same time, and whose nodes may be left paused or killed.
   * Default: the scenario shares one node with others.
   */
  readonly nodes?: 1 | 3;
  /** With one node: it has given no token yet. After a restart, tokens are too high for another cluster to reach. */
  readonly needsFirstTokens?: true;
  /** The client is connected with these options before `run`. With null, the scenario connects it. */
  readonly connect?: Partial<ConnectFields> | null;
  /** Whether it also runs through nginx and HAProxy. */
  readonly isForReverseProxies?: true;
  /** Environment variables of the client under test, as NAME=value. */
  readonly env?: readonly string[];
  readonly run: (context: Context) => Promise<void>;
}

/** A reverse proxy in front of all nodes, and what both clients need for it and for the nodes. */
export interface Entrance {
  readonly port: number;
  readonly proof: Proof;
}

/** The nodes that a scenario runs against. */
export interface Service {
  readonly cluster: Cluster;
  /** The spans that the nodes have exported. */
  readonly spans?: readonly CollectedSpan[];
  readonly entrance?: Entrance;
  /** The other client, if it outlasts the scenario. */
  readonly other?: Client;
}

export interface Proof {
  readonly caFile: string;
  readonly token: string;
}

/** The options of the SDK for a proof. */
export const optionsFor = ({ caFile, token }: Proof) => ({ tls: { caFile }, token });

export interface Context {
  /** The name of a lock that no other scenario uses, and the owner of the client under test. */
  readonly name: string;
  readonly driver: Driver;
  /** Sends a command, and returns its response. */
  readonly send: (command: Command) => Promise<Response>;
  readonly connect: (fields?: Partial<ConnectFields>) => Promise<Response>;
  /** Requests the lock `name`. */
  readonly request: (fields?: Partial<LockFields> & Traced) => Request;
  /** Campaigns in the election `name`. */
  readonly campaign: (fields?: Partial<CampaignFields> & Traced) => Candidate;
  /** Default: watches the prefix `name`. */
  readonly watch: (fields?: WatchFields) => Reader;
  readonly observe: (name?: string) => Reader;
  /** Requests the lock, and waits until the request is in the queue. */
  readonly enqueue: (fields?: Partial<LockFields>) => Promise<Request>;
  /** Requests the lock, and waits for the grant. */
  readonly hold: (fields?: Partial<LockFields>) => Promise<Request>;
  /** Waits until the lock has this many holders and waiters. */
  readonly untilLockHas: (counts: { readonly holders: number; readonly waiters: number }) => Promise<void>;
  readonly other: Client;
  readonly cluster: Cluster;
  readonly spans: readonly CollectedSpan[];
  readonly proxies: readonly TcpProxy[];
  /** The proxy of the first node. */
  readonly proxy: TcpProxy;
}

interface Claim extends Readonly<Record<"cancel" | "state" | "asked", () => Promise<Response>>> {
  /** The id of its command. */
  readonly id: number;
  readonly lost: (fields?: { readonly withMessage: boolean }) => Promise<Response>;
  readonly response: Promise<Response>;
  /** Rejects unless the request is granted. */
  readonly token: () => Promise<number>;
}

export interface Request extends Claim {
  readonly unlock: () => Promise<Response>;
}

export interface Candidate extends Claim {
  readonly proclaim: (value: string, traced?: Traced) => Promise<Response>;
  readonly resign: (traced?: Traced) => Promise<Response>;
}

/** A watch or an observer. */
export interface Reader {
  /** Also returns an error of the command that has created the iterator. */
  readonly next: () => Promise<Response>;
  /** Each rejects unless there is such an item. */
  readonly event: () => Promise<SeenEvent>;
  readonly leader: () => Promise<Leader | null>;
  readonly stop: () => Promise<Response>;
}

/** For a lease that is meant to expire. */
export const brief = { ttlMs: 4_000 };

/** A driver that is not idle this long after its scenario is replaced. Some scenarios leave it blocked or cut off. */
const tidyMsMax = 1_000;

/** The lease outlasts the scenario, so that its expiry cannot hide a waiter or a grant that was left behind. */
export const patient = { ttlMs: 4 * patienceMs, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };

/** A grant in place of one of these errors has two holders, or comes too early. */
const refusals: readonly Response["error"][] = ["LOCKED", "LOCK_DELAYED", "DEADLOCK", "NOT_HELD", "LOST"];

const isUnsafe = (actual: Response, expected: Response): boolean =>
  (actual.held === true && expected.held === false) ||
  (actual.current === true && expected.current === false) ||
  ((actual.token ?? actual.ticket) !== undefined && refusals.includes(expected.error)) ||
  (actual.token !== undefined && actual.token < (expected.token ?? 0));

/**
 * Asserts that the response has these fields, and no error unless they name one. An unsafe response is final, so the
 * reason for an expected refusal must outlast every pause: a short lease does not.
 */
export async function expect(response: Promise<Response>, fields: Response = {}): Promise<void> {
  const received = await response;
  assertSafe(!isUnsafe(received, fields), `expected ${inspect(fields)}, but got ${inspect(received)}`);
  const actual = { error: undefined, ...received };
  assert.deepEqual(actual, { ...actual, error: undefined, ...fields });
}

export function assertNewer(token: number, earlier: number): void {
  assertSafe(token > earlier, `the token ${token} follows the token ${earlier}`);
}

/** Loads the code of a new driver, which would otherwise use up a short lease. */
const warmUp: Scenario = { rule: "a lock is granted", run: async ({ hold }) => expect((await hold()).unlock()) };

/** Runs the scenarios with one driver, which is replaced only where a scenario needs that. */
export async function runScenarios(
  report: Report,
  scenarios: Iterable<Scenario>,
  command: readonly string[],
  service: Service,
): Promise<void> {
  const shared = new ReusedDriver(command);
  let other: Client | undefined;
  for (const scenario of scenarios) {
    // A client starts a thread, which costs more than most scenarios. It can stay unless the nodes are disturbed.
    if (scenario.nodes === undefined) other ??= await connectOther(service);
    const used = other !== undefined && scenario.nodes === undefined ? { ...service, other } : service;
    const own = scenario.env && new ReusedDriver(["env", ...scenario.env, ...command]);
    await report.rule(scenario.rule, () => runScenario(scenario, own ?? shared, used));
    await own?.stop();
  }
  await Promise.all([shared.stop(), other?.close()]);
}

function connectOther({ cluster, entrance }: Service): Promise<Client> {
  const endpoints = cluster.sites.map(({ grpc }) => grpc);
  return connect(endpoints, { ...patient, ...(entrance && optionsFor(entrance.proof)), owner: "other" });
}

/** For the driver of a release, which may not be able to connect a second client. */
export async function runScenarioOnce(scenario: Scenario, command: readonly string[], service: Service): Promise<void> {
  const driver = new ReusedDriver(command);
  await runOnce(scenario, driver.lend(), service).finally(() => driver.stop());
}

function runScenario(scenario: Scenario, driver: ReusedDriver, service: Service): Promise<void> {
  const { cluster } = service;
  return despiteStalls(scenario.rule, () => runOnce(scenario, driver.lend(), service), {
    pids: () => [...driver.pids(), ...cluster.nodes.map(({ pid }) => pid)],
    prepare: async (isRepeat) => {
      if (scenario.nodes !== undefined) await revive(cluster);
      if (isRepeat) await driver.stop();
      if (driver.pids().length === 0) await runOnce(warmUp, driver.lend(), service);
      if (scenario.needsFirstTokens && (await untilStatusOf(at(cluster.sites, 0))).fencingCounter > 0) {
        await replaceNode(cluster);
      }
    },
  });
}

async function revive({ nodes, restart }: Cluster): Promise<void> {
  for (const node of nodes) if (node.isRunning()) node.signal("SIGCONT");
  await Promise.all(nodes.map((node, index) => node.isRunning() || restart(index)));
}

/** Replaces the only node by an empty one, which is another cluster. */
export async function replaceNode(cluster: Cluster): Promise<void> {
  await cluster.kill(0);
  rmSync(at(cluster.sites, 0).dataDir, { recursive: true });
  await cluster.restart(0);
}

async function runOnce(scenario: Scenario, driver: Loan, service: Service): Promise<void> {
  const { cluster, spans = [], entrance } = service;
  const other = service.other ?? (await connectOther(service));
  const ports = entrance === undefined ? cluster.sites.map(({ grpcPort }) => grpcPort) : [entrance.port];
  const proxies = await Promise.all(ports.map((port) => startProxy(port)));
  const hang = pause(2 * patienceMs, undefined, { ref: false }).then(() =>
    assert.fail("timed out waiting for the client"),
  );
  const run = async () => {
    const context = newContext({ driver, other, cluster, spans, proxies });
    if (scenario.connect !== null) await expect(context.connect({ ...entrance?.proof, ...scenario.connect }));
    await scenario.run(context);
    return Promise.race([driver.tidy(), pause(tidyMsMax, false)]);
  };
  let isReusable = false;
  try {
    isReusable = await Promise.race([run(), driver.crash, hang]);
  } catch (error) {
    throw new Error(`${(error as Error).stack}\n${driver.stderr()}`, { cause: error });
  } finally {
    await Promise.all([
      isReusable || driver.kill(),
      other === service.other || other.close(),
      ...proxies.map((proxy) => proxy.close()),
    ]);
  }
}

function newContext(parts: Pick<Context, "driver" | "other" | "cluster" | "spans" | "proxies">): Context {
  const { driver, other, proxies } = parts;
  const name = randomUUID();
  const endpoints = proxies.map(({ port }) => `127.0.0.1:${port}`).join(",");
  const request: Context["request"] = (fields) => startRequest(driver, { names: [name], ...fields });
  return {
    ...parts,
    name,
    proxy: at(proxies, 0),
    connect: (fields) => driver.send({ op: "connect", endpoints, owner: name, ...patient, ...fields }).response,
    send: (command) => driver.send(command).response,
    request,
    campaign: (fields) => startCampaign(driver, { name, ...fields }),
    watch: (fields = { prefix: name }) => startReader(driver, { op: "watch", ...fields }),
    observe: (election = name) => startReader(driver, { op: "observe", name: election }),
    enqueue: async (fields) => {
      const checkedAt = performance.now();
      const { queueLength: before, holders } = await other.check(name);
      const waiting = request(fields);
      const queued = until("the request waits", async () => (await other.check(name)).queueLength > before);
      const response = await Promise.race([queued.then(() => undefined), waiting.response]);
      // A short lease may have expired in a pause.
      const isHeld = holders.some(({ remainingMs }) => remainingMs > performance.now() - checkedAt);
      assertSafe(response?.token === undefined || !isHeld, "a request that must wait is granted beside the holder");
      assert.equal(response, undefined);
      return waiting;
    },
    hold: async (fields) => {
      const held = request(fields);
      await held.token();
      return held;
    },
    untilLockHas: ({ holders, waiters }) =>
      until(`the lock has ${holders} holders and ${waiters} waiters`, async () => {
        const lock = await other.check(name);
        const isExclusive = lock.holders.some(({ mode }) => mode === "exclusive");
        assertSafe(!isExclusive || lock.holders.length === 1, `two holders: ${inspect(lock.holders)}`);
        return lock.holders.length === holders && lock.queueLength === waiters;
      }),
  };
}

function claimOf(driver: Driver, { id: lock, response }: ReturnType<Driver["send"]>): Claim {
  return {
    id: lock,
    response,
    token: async () => (await response).token ?? assert.fail(`not granted: ${JSON.stringify(await response)}`),
    cancel: () => driver.send({ op: "cancel", lock }).response,
    state: () => driver.send({ op: "state", lock }).response,
    lost: (fields) => driver.send({ op: "lost", lock, ...fields }).response,
    asked: () => driver.send({ op: "asked", lock }).response,
  };
}

export function startRequest(driver: Driver, fields: LockFields & Traced): Request {
  const sent = driver.send({ op: "lock", ...fields });
  return { ...claimOf(driver, sent), unlock: () => driver.send({ op: "unlock", lock: sent.id }).response };
}

export function startCampaign(driver: Driver, fields: CampaignFields & Traced): Candidate {
  const sent = driver.send({ op: "campaign", ...fields });
  return {
    ...claimOf(driver, sent),
    proclaim: (value, traced) => driver.send({ op: "proclaim", lock: sent.id, value, ...traced }).response,
    resign: (traced) => driver.send({ op: "resign", lock: sent.id, ...traced }).response,
  };
}

export function startReader(driver: Driver, command: Command & { readonly op: "watch" | "observe" }): Reader {
  const { id: watch, response: created } = driver.send(command);
  const next = async () => ((await created).error ? created : driver.send({ op: "next", watch }).response);
  return {
    next,
    event: async () => {
      const response = await next();
      return response.event ?? assert.fail(`no event: ${JSON.stringify(response)}`);
    },
    leader: async () => {
      const response = await next();
      return response.leader === undefined ? assert.fail(`no leader: ${JSON.stringify(response)}`) : response.leader;
    },
    stop: async () => {
      await created;
      return driver.send({ op: "stop", watch }).response;
    },
  };
}
