// The context of an I/O actor in tests: settings for one node, and an `ActorContext` that records all posted messages
// and lets a test wait for one of them.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pino } from "pino";
import { retention } from "../../../src/actors/core/config.ts";
import type { ActorName, Channels } from "../../../src/actors/core/messages.ts";
import { instant, millis, nodeId, regionId } from "../../../src/actors/core/scalars.ts";
import type { Settings } from "../../../src/config/settings.ts";
import { newBatchTimes } from "../../../src/host/batch-times.ts";
import type { ActorContext } from "../../../src/host/io-actor.ts";
import { patienceMs } from "../../support/patience.ts";

/** The identity of a node. */
interface Names {
  readonly node?: string;
  readonly voters?: readonly string[];
  readonly region?: string;
  readonly regions?: readonly string[];
}

export function settingsOf(changes: Partial<Settings> & Names = {}): Settings {
  const { node = "a", voters = [node], region = "default", regions = [region], ...rest } = changes;
  const anywhere = { host: "127.0.0.1", port: 0 };
  return {
    nodeName: node,
    config: {
      cluster: {
        clusterId: "test",
        regionId: regionId(region),
        regions: regions.map(regionId),
        voters: voters.map(nodeId),
        clockRateErrorMax: 0.01,
        clockAllowanceMs: millis(50),
        retention,
        digestEntries: 100,
      },
      node: {
        nodeId: nodeId(node),
        incarnation: "1",
        address: null,
        version: "1.0.0",
        level: 7,
        newClusterUid: "cluster",
        founding: "atOnce",
        hashSeed: 1,
        electionMsMin: millis(300),
        electionMsMax: millis(600),
        heartbeatMs: millis(50),
        confirmMs: millis(5),
        appendEntriesMax: 512,
        appendsInflightMax: 16,
        snapshotEntries: 1000,
        trailingEntries: 100,
        logBytesMax: 1e9,
        sliceRecords: 100,
        lockTableBytesMax: 1e9,
        inflightMax: 1000,
        inflightBytesMax: 1 << 20,
        waitingBytesMax: 1e9,
        retryMs: millis(200),
        leaderWaitMs: millis(5_000),
        leaderRegions: [],
      },
    },
    grpcAddress: { host: "127.0.0.1", port: 9090 },
    httpAddress: anywhere,
    httpOrigins: [],
    regionAddress: anywhere,
    tls: null,
    peerTls: null,
    backupAgeMaxHours: 0,
    accessFile: null,
    audit: "manage",
    joinTokenFile: null,
    peers: [],
    join: [],
    neverFounds: false,
    dataDir: "unused",
    restoreId: null,
    logLevel: "silent",
    tracing: null,
    lockMsDefault: millis(30_000),
    lockMsMin: millis(1_000),
    lockMsMax: millis(300_000),
    leaseMsMax: millis(300_000),
    requestMsMax: millis(30_000),
    mapBytes: 64 << 20,
    requestBytesMax: 1 << 20,
    responseBytesMax: 1024 * 1024,
    connectionsMax: 100,
    streamsPerConnectionMax: 100,
    isRequestIdHeaderUnique: false,
    threads: "shared",
    ioThreads: 1,
    memory: { limitBytes: 2 ** 31, source: "machine", heapBytes: 2 ** 30 },
    version: "0.0.0",
    ...rest,
  };
}

/** A message and its receiver. */
interface Posted {
  readonly to: string;
  // The tests know the types of the messages; this context does not.
  // biome-ignore lint/suspicious/noExplicitAny: a message of any type.
  readonly message: any;
}

export interface TestContext<Self extends ActorName> extends ActorContext<Self> {
  readonly posted: Posted[];
  readonly failures: Error[];
  /** Every line of the log. */
  readonly logged: Readonly<Record<string, unknown>>[];
  /** Resolves with the next message of this type, skipping those that were returned before. */
  // biome-ignore lint/suspicious/noExplicitAny: a message of any type.
  readonly message: (to: keyof Channels[Self] & string, type: string) => Promise<any>;
  readonly failure: () => Promise<Error>;
}

export function testContext<Self extends ActorName>(settings: Settings): TestContext<Self> {
  const posted: Posted[] = [];
  const failures: Error[] = [];
  const logged: Record<string, unknown>[] = [];
  const taken = new Set<Posted>();
  let waiting: (() => void)[] = [];
  const wake = (): void => {
    const woken = waiting;
    waiting = [];
    for (const resume of woken) resume();
  };
  const change = () =>
    new Promise<void>((resolve, reject) => {
      // Also keeps the process alive while it waits.
      const timer = setTimeout(() => reject(new Error("timed out waiting for a message")), patienceMs);
      waiting.push(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  return {
    settings,
    log: pino({ level: "info" }, { write: (line: string) => void logged.push(JSON.parse(line)) }),
    post: (to, message) => {
      posted.push({ to: to as string, message });
      wake();
    },
    now: () => instant(performance.now()),
    instance: 0,
    fail: (error) => {
      failures.push(error);
      wake();
    },
    inspectNode: async () => ({}),
    nodeStarted: async () => undefined,
    setLogLevel: async () => undefined,
    batchTimes: newBatchTimes(),
    posted,
    failures,
    logged,
    message: async (to, type) => {
      for (;;) {
        const found = posted.find((each) => each.to === to && each.message.type === type && !taken.has(each));
        if (found !== undefined) {
          taken.add(found);
          return found.message;
        }
        if (failures[0] !== undefined) throw failures[0];
        await change();
      }
    },
    failure: async () => {
      while (failures[0] === undefined) await change();
      return failures[0];
    },
  };
}

const parents: string[] = [];

/** The path of a directory that does not exist yet. Its parent is removed when the process ends. */
export function freshDirectory(): string {
  const parent = mkdtempSync(join(tmpdir(), "lockmgr-test-"));
  if (parents.length === 0) {
    process.on("exit", () => {
      for (const each of parents) rmSync(each, { recursive: true, force: true });
    });
  }
  parents.push(parent);
  return join(parent, "data");
}

export const tracingOn: Settings["tracing"] = {
  protocol: "grpc",
  ratio: 1,
  isParentBased: true,
  batch: {},
  spanLimits: {},
};
