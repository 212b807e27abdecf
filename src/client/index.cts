// The SDK for programs that use `require`. It loads no ES module, which Jest and older versions of Node.js forbid.

import * as sdk from "./index.bundle.cjs";
import type { Client, ConnectOptions } from "./index.ts" with { "resolution-mode": "import" };
import type * as metrics from "./metrics.ts" with { "resolution-mode": "import" };
import type * as tickets from "./tickets.ts" with { "resolution-mode": "import" };

export { LockError } from "./errors.cts";
export type * from "./index.ts" with { "resolution-mode": "import" };

/**
 * Connects to the service and opens a lease, like `connect` of the ES module. Share one client per process.
 *
 * @param endpoints - The gRPC addresses of all nodes as `host:port`, in an array or a comma-separated string.
 * @param options - The lease TTL, timeouts, TLS, credentials and other {@link ConnectOptions}.
 * @example
 * ```ts
 * const client = await connect("localhost:9090", { ttlMs: 30_000 });
 * await client.withLock("report", ({ token }) => saveReport(token)).finally(() => client.close());
 * ```
 */
export function connect(endpoints: string | readonly string[], options: ConnectOptions = {}): Promise<Client> {
  return sdk.connect(endpoints, options);
}

/** Returns a client that connects at its first call, like `createClient` of the ES module. */
export function createClient(endpoints: string | readonly string[], options: ConnectOptions = {}): Client {
  return sdk.createClient(endpoints, options);
}

/** Acquires locks for a hand-over, like `acquireTicket` of the ES module. */
export const acquireTicket: typeof tickets.acquireTicket = sdk.acquireTicket;

/** Releases the locks of a ticket, like `releaseTicket` of the ES module. */
export const releaseTicket: typeof tickets.releaseTicket = sdk.releaseTicket;

/** Returns an observer that records histograms, like `openTelemetryObserver` of the ES module. */
export const openTelemetryObserver: typeof metrics.openTelemetryObserver = sdk.openTelemetryObserver;
