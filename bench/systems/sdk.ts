// Clients of the real TypeScript SDK, in the process of the load generator. Each knows all endpoints.

import type * as Sdk from "../../src/client/index.ts";
import { lockOf, type System } from "../system.ts";

// The name of the package leads to the bundle that users get, which does not exist yet when this file is compiled.
const packageName: string = "lockmgr";
export const loadSdk = async (): Promise<typeof Sdk> => (await import(packageName)) as typeof Sdk;

/** A pair is one call of `withLock`, so its latency is the time in that function. */
export const sdk = (start: System["start"], waitForRelease: boolean): System => ({
  name: waitForRelease ? "lockmgr, SDK" : "lockmgr, SDK without waiting",
  nodesMax: 3,
  start,
  connect: async (_address, number, all) => {
    // The leader is the last endpoint, so the client has to find it.
    const client = await (await loadSdk()).connect([...all].reverse().join());
    const lock = `${lockOf(number)}-${waitForRelease}`;
    const options = { waitForRelease };
    return {
      acquire: () => client.withLock(lock, options, () => undefined),
      release: async () => undefined,
      close: () => client.close(),
    };
  },
});
