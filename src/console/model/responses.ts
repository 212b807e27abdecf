// The responses of the HTTP API, by the names that the console uses. `npm run generate` derives their types from
// proto/openapi.json.

import type { components, operations } from "./api.generated.ts";

type Schemas = components["schemas"];
type ResponseOf<Name extends "activity" | "leasedGetStatus"> =
  operations[Name]["responses"][200]["content"]["application/json"];

export type Party = Schemas["Party"];
export type Holder = Schemas["Holder"];
export type Yielding = Schemas["Yielding"];
export type Verification = Schemas["VerifyResponse"];
export type Lock = Schemas["Lock"];
export type Delay = Schemas["Delay"];
export type LockPage = Schemas["ListLocksResponse"];
export type Waiter = Schemas["Waiter"];
export type WaiterPage = Schemas["ListWaitersResponse"];
export type Lease = Schemas["Lease"];
export type LeasePage = Schemas["ListLeasesResponse"];
export type Usage = Schemas["GetUsageResponse"];
export type PrincipalUsage = Schemas["PrincipalUsage"];
export type HistoryPage = Schemas["ListHistoryResponse"];
export type HistoryRecord = Schemas["HistoryRecord"];
export type HistoryGap = Schemas["HistoryGap"];
export type Ranking = Schemas["RankLocksResponse"];
export type Member = Schemas["Member"];
export type MemberClient = Schemas["MemberClient"];
export type MissingMember = Schemas["MissingMember"];
export type Status = ResponseOf<"leasedGetStatus">;
export type Activity = ResponseOf<"activity">;
export type Sample = Activity["samples"][number];

// Protobuf makes every field with a message optional, but a node always sends those that are required here.
export type Cluster = Required<Schemas["GetClusterResponse"]>;
export type Queue = Schemas["Queue"] & Required<Pick<Schemas["Queue"], "no_progress_ms">>;
export type Queues = Omit<Schemas["ListQueuesResponse"], "queues"> & { readonly queues: readonly Queue[] };
export type Wait = Schemas["Wait"] & Required<Pick<Schemas["Wait"], "waiter" | "blocker" | "request">>;
export type Waits = Omit<Schemas["GetWaitGraphResponse"], "waits"> & { readonly waits: readonly Wait[] };
export type LockEvent = Omit<Schemas["Event"], "deadlock"> & {
  readonly deadlock?: { readonly cycle: readonly Wait[] };
};
