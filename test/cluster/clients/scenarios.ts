// Infrastructure for scenarios: a cluster of real nodes for each file, clients of the SDK, and conditions to wait for.

import { credentials } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import {
  type Client,
  connect,
  type Lock,
  LockError,
  type LockEvent,
  type Queued,
  type WatchFilter,
} from "../../../src/client/index.ts";
import { LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { type Cluster, type ClusterOptions, startCluster, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions } from "./clients.ts";
import { acquire, acquireRequest, granted } from "./native-calls.ts";

export interface ScenarioContext {
  readonly cluster: Cluster;
  /** The native interface of each node. */
  readonly stubs: readonly LockServiceClient[];
  /** Connects a client to all nodes. Calls with the same owner return the same client. */
  readonly join: (owner: string) => Promise<Client>;
}

type Scenario = (stage: ScenarioContext) => Promise<void>;

/** The default ttl of leases: longer than nodes need to start on the slowest machine. */
const ttlMs = 120_000;
/** A scenario waits for several conditions, each with its own timeout. */
const scenarioMsMax = 2 * patienceMs;
/** No request fails because the machine is slow. */
const patient = { connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };

/** A suite whose scenarios share one cluster. */
export function scenarioSuite(
  title: string,
  options: ClusterOptions,
): { (rule: string, scenario: Scenario): void; run: () => void } {
  const tests = suite<{ cluster: Cluster; stubs: LockServiceClient[] }>(title);
  const known = new Map<string, Client>();
  tests.before(async (context) => {
    context.cluster = await startCluster(options);
    context.stubs = context.cluster.sites.map(
      ({ grpc }) => new LockServiceClient(grpc, credentials.createInsecure(), channelOptions),
    );
  });
  tests.after(async ({ cluster, stubs }) => {
    await Promise.all([...known.values()].map((client) => client.close()));
    for (const stub of stubs ?? []) stub.close();
    await cluster?.stop();
  });
  const addTest = (rule: string, scenario: Scenario) =>
    tests(rule, async ({ cluster, stubs }) => {
      const join: ScenarioContext["join"] = async (owner) => {
        const before = known.get(owner);
        if (before !== undefined) return before;
        const client = await connect(
          cluster.sites.map(({ grpc }) => grpc),
          { ttlMs, ...patient, owner },
        );
        known.set(owner, client);
        return client;
      };
      await withLogsOnFailure(cluster, () => withTimeout(rule, scenario({ cluster, stubs, join })));
    });
  return Object.assign(addTest, { run: () => tests.run() });
}

/** If a promise never settles, only its scenario fails. */
async function withTimeout(what: string, work: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out: ${what}`)), scenarioMsMax);
  });
  try {
    await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** A request in a queue. */
export interface Waiting {
  readonly granted: Promise<Lock>;
  /** Its first position, from 1. */
  readonly position: number;
}

/** Requests a lock that is not free, and returns when the request is in the queue. */
export const enqueue = (ask: (onQueued: (queued: Queued) => void) => Promise<Lock>): Promise<Waiting> =>
  new Promise((resolve, reject) => {
    const request = ask(({ position }) => resolve({ granted: request, position }));
    request.then((lock) => reject(new Error(`${lock.name} was granted at once`)), reject);
  });

/** Requests one lock that is not free. */
export const waitFor = (client: Client, name: string, options: Parameters<Client["acquire"]>[1] = {}) =>
  enqueue((onQueued) => client.acquire(name, { ...options, onQueued }));

/** Waits until `count` requests are queued for a lock. */
export const untilQueued = (client: Client, name: string, count: number): Promise<void> =>
  until(`${count} wait for ${name}`, async () => (await client.check(name)).queueLength === count);

/** Waits until a lock has no holder, no lock-delay and no queue. */
export const untilIdle = (client: Client, name: string): Promise<void> =>
  until(`${name} is idle`, async () => {
    const { holders, delays, queueLength } = await client.check(name);
    return holders.length === 0 && delays.length === 0 && queueLength === 0;
  });

/** The owners of the current grants, oldest first. */
export const ownersOf = async (client: Client, name: string): Promise<string[]> =>
  (await client.check(name)).holders.map(({ owner }) => owner);

/** The error of the SDK that a call must end with. */
export async function failure(call: Promise<unknown>): Promise<LockError> {
  try {
    await call;
  } catch (error) {
    if (error instanceof LockError) return error;
    throw error;
  }
  throw new Error("the call did not fail");
}

export const codeOf = async (call: Promise<unknown>): Promise<string> => (await failure(call)).code;

/**
 * Collects the events of a watch on locks of which one is held. The list grows until the client is closed. It begins
 * with `present`, even if the node lagged behind and reported the grant as a new event.
 */
export async function collectEvents(client: Client, filter: WatchFilter): Promise<readonly LockEvent[]> {
  const events: LockEvent[] = [];
  const collecting = (async () => {
    for await (const event of client.watch(filter)) {
      const isFirstGrant = events.length === 0 && event.kind === "granted";
      events.push(isFirstGrant ? { ...event, kind: "present" } : event);
    }
  })();
  let error: unknown = null;
  collecting.catch((reason) => {
    error = reason;
  });
  await until("the watch reports the current grant", () => {
    if (error !== null) throw error;
    return events.length > 0;
  });
  return events;
}

/**
 * Acquires locks under a short lease that is never renewed. One request creates the lease and acquires the locks, so
 * a delay cannot separate them. The lease may have expired when this returns.
 */
export async function acquireWithoutRenewal(
  stub: LockServiceClient,
  owner: string,
  locks: readonly string[],
  hold: { readonly ttlMs: number; readonly lockDelayMs: number },
) {
  const under = { $case: "ttlMs", value: BigInt(hold.ttlMs) } as const;
  const request = acquireRequest(locks, { owner, under, lockDelayMs: BigInt(hold.lockDelayMs) });
  const { leaseId, token } = granted(await acquire(stub, request));
  return { leaseId: Number(leaseId), token: Number(token) };
}

/** Tracks which tasks are in a critical section together, and fails if `isAllowed` does not allow it. */
export function criticalSection(isAllowed: (inside: readonly string[]) => boolean) {
  const inside: string[] = [];
  return {
    enter: async (who: string, work: () => Promise<unknown>): Promise<void> => {
      inside.push(who);
      assert.ok(isAllowed(inside), `inside together: ${inside.join(", ")}`);
      await work();
      inside.splice(inside.indexOf(who), 1);
    },
  };
}
