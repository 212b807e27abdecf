// `index.ts` and all that it imports, as CommonJS. `scripts/bundle-client.ts` writes this module.

import type * as sdk from "./index.ts" with { "resolution-mode": "import" };

export declare const connect: typeof sdk.connect;
export declare const createClient: typeof sdk.createClient;
export declare const acquireTicket: typeof sdk.acquireTicket;
export declare const releaseTicket: typeof sdk.releaseTicket;
export declare const openTelemetryObserver: typeof sdk.openTelemetryObserver;
