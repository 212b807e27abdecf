// `lockmgr/testing`: a real node for the tests of a program, and the means to make that program lose its locks. It
// depends on no test runner, and uses only the HTTP routes that every node has.

import { uptime } from "node:os";
import { Worker } from "node:worker_threads";
import { type Client, type ConnectOptions, connect } from "../index.cts";
import { type Relay, startRelay } from "./relay.cts";
import { call, type HostAndPort, openServer, patienceMs, type Server, setTimeout } from "./server.cts";

export interface TestNode extends AsyncDisposable {
  /** Connected to `endpoint`. It has `closeAtOnce`, so `close` does not wait for a block that a test left running. */
  readonly client: Client;
  /** For further clients. */
  readonly endpoint: string;
  /**
   * Takes a lock from its holders, and resolves when it is free or has passed to a waiter. The holders learn of it a
   * moment later. Rejects if the lock is not held.
   */
  takeAway(lock: string): Promise<void>;
  /** From now on, the node does not answer at `endpoint`. Its leases still expire. */
  cutOff(): void;
  reconnect(): void;
  /** Reconnects, and ends all waits, locks, lock-delays and minimum holds. Rejects for a node without `--dev`. */
  reset(): Promise<void>;
  /** Closes `client`, and stops the node unless it is shared or LOCKMGR_TEST_NODE names it. */
  close(): Promise<void>;
}

export interface RunningTestNode extends TestNode {
  /** For clients that stay connected during `cutOff`. */
  readonly directEndpoint: string;
}

/** Starts a node, or uses the one that LOCKMGR_TEST_NODE names. `options` are those of its `client`. */
export async function startTestNode(options: ConnectOptions = {}): Promise<RunningTestNode> {
  const service = await openService();
  return withClient(service, options, () => Promise.all([service.relay.close(), service.server.stop()]));
}

// Jest gives each test file its own modules and globals, but all files get the same classes of Node.js.
const sharedKey = Symbol.for("lockmgr.testing.shared");
const processWide = Worker as { [sharedKey]?: Promise<Service> };

/**
 * Connects a new `client` to the node of this process, which the first call starts. The node keeps its endpoints until
 * the process ends, and does not keep the process alive.
 */
export async function sharedTestNode(options: ConnectOptions = {}): Promise<RunningTestNode> {
  processWide[sharedKey] ??= openService().then((service) => {
    service.server.unref();
    service.relay.unref();
    return service;
  });
  return withClient(await processWide[sharedKey], options, async () => undefined);
}

/** A node, and the relay in front of it. */
interface Service {
  readonly server: Server;
  readonly relay: Relay;
  readonly directEndpoint: string;
  readonly isDev: boolean;
}

async function openService(): Promise<Service> {
  const server = await openServer();
  try {
    const { node } = await call<{ node: { dev?: boolean; grpc_port?: number } }>(server.url, "/v1/cluster");
    const { host, port } = grpcAddressOf(server.url, node.grpc_port);
    const directEndpoint = `${host.includes(":") ? `[${host}]` : host}:${port}`;
    return { server, relay: await startRelay({ host, port }), directEndpoint, isDev: node.dev === true };
  } catch (error) {
    await server.stop();
    throw error;
  }
}

/** `stop` runs when the client has closed, or cannot connect. */
async function withClient(
  { server: { url }, relay: { endpoint, setCutOff }, directEndpoint, isDev }: Service,
  options: ConnectOptions,
  stop: () => Promise<unknown>,
): Promise<RunningTestNode> {
  const { connectTimeoutMs = patienceMs, closeAtOnce = true } = options;
  const client = await connect(endpoint, { ...options, connectTimeoutMs, closeAtOnce }).catch(async (error) => {
    await stop();
    throw error;
  });
  async function close(): Promise<void> {
    setCutOff(false);
    await client.close().finally(stop);
  }
  return {
    client,
    endpoint,
    directEndpoint,
    takeAway: (lock) => takeAway(url, lock),
    cutOff: () => setCutOff(true),
    reconnect: () => setCutOff(false),
    reset: async () => {
      if (!isDev) throw new Error(`cannot reset ${url.origin}: it was not started with --dev`);
      setCutOff(false);
      await repeat("cannot reset the node", () => clearSome(url));
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}

function grpcAddressOf(url: URL, port: number | undefined): HostAndPort {
  const address = url.searchParams.get("grpc") ?? `${url.hostname}:${port}`;
  const [, host, digits] = /^\[?(.+?)\]?:(\d+)$/.exec(address) ?? [];
  if (host !== undefined && Number(digits) <= 65_535) return { host, port: Number(digits) };
  throw new Error(`no gRPC address is known for ${url}: end LOCKMGR_TEST_NODE with ?grpc=host:port`);
}

interface LockState {
  readonly name: string;
  readonly delays: readonly { readonly token: number }[];
  readonly queue_length: number;
}

const pathOf = (lock: string): string => `/v1/locks/${encodeURIComponent(lock)}`;

/** With this reason, a node with `--dev` also lets the lock-delays run out. */
const force = (url: URL, lock: string): Promise<{ tokens: readonly number[] }> =>
  call(url, `${pathOf(lock)}:forceRelease`, { reason: "taken away by a test" });

async function takeAway(url: URL, name: string): Promise<void> {
  const failure = `cannot take away lock ${JSON.stringify(name)}`;
  const { tokens } = await force(url, name);
  if (tokens.length === 0) throw new Error(`${failure}: it is not held`);
  await repeat(failure, async () => {
    const { lock } = await call<{ lock: LockState }>(url, pathOf(name));
    // A higher token is that of a waiter, which has had the lock in the meantime.
    return lock.delays.some(({ token }) => token <= Math.max(...tokens)) ? "its lock-delay lasts" : null;
  });
}

/** Clears the first page of locks. Waits end before their lock is freed, because they would be granted. */
async function clearSome(url: URL): Promise<string | null> {
  const { locks } = await call<{ locks: readonly LockState[] }>(url, "/v1/locks");
  for (const { name, queue_length } of locks) {
    if (queue_length === 0) await force(url, name);
    else {
      const { waiters } = await call<{ waiters: readonly { request: string }[] }>(url, `${pathOf(name)}/waiters`);
      for (const { request } of waiters)
        await call(url, `/v1/requests/${encodeURIComponent(request)}:cancel`, { listed: true });
    }
  }
  return locks[0] === undefined ? null : `a program still uses lock ${JSON.stringify(locks[0].name)}`;
}

const repeatSecondsMax = 30;

/** Repeats `step` until it returns no problem. Test frameworks do not fake `uptime`. */
async function repeat(failure: string, step: () => Promise<string | null>): Promise<void> {
  const deadline = uptime() + repeatSecondsMax;
  for (let problem = await step(); problem !== null; problem = await step()) {
    if (uptime() > deadline) throw new Error(`${failure}: ${problem} after ${repeatSecondsMax} s`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}
