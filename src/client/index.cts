// The SDK for programs that use `require`. It loads no ES module, which Jest and older versions of Node.js forbid.

import * as sdk from "./index.bundle.cjs";
import type { Client, ConnectOptions, TicketClient } from "./index.ts" with { "resolution-mode": "import" };

export { LockError } from "./errors.cts";
export type * from "./index.ts" with { "resolution-mode": "import" };

/** Connects to the service, like `connect` of the ES module. */
export function connect(endpoints: string | readonly string[], options?: ConnectOptions): Promise<TicketClient>;
/** Mocks take their type from the last signature, so they may return any `Client`. */
export function connect(endpoints: string | readonly string[], options?: ConnectOptions): Promise<Client>;
export function connect(endpoints: string | readonly string[], options: ConnectOptions = {}): Promise<Client> {
  return sdk.connect(endpoints, options);
}

/** Returns a client that connects at its first call, like `createClient` of the ES module. */
export function createClient(endpoints: string | readonly string[], options?: ConnectOptions): TicketClient;
/** Mocks take their type from the last signature, so they may return any `Client`. */
export function createClient(endpoints: string | readonly string[], options?: ConnectOptions): Client;
export function createClient(endpoints: string | readonly string[], options: ConnectOptions = {}): Client {
  return sdk.createClient(endpoints, options);
}
