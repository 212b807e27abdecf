// The table of HTTP routes of the native interface. The server and the OpenAPI document are derived from it. Each route
// is a call of `lockmgr.v1`, and its path, query and body have the fields of that call's request.

/**
 * How a route responds: with the response; with the result of a request for locks; with a stream of events; or with a
 * file.
 */
type Style = "response" | "acquired" | "events" | "file";

export interface NativeRoute {
  readonly verb: "GET" | "POST" | "DELETE";
  /** As in OpenAPI. A colon at the end is followed by the custom verb. */
  readonly path: string;
  /** "lockmgr.v1.Service/Method". */
  readonly call: string;
  readonly style: Style;
  /**
   * Whether it acquires the single lock in its path. Then the fields of the demand are fields of the request itself.
   */
  readonly single: boolean;
}

const table: readonly (readonly [route: string, call: string, style?: Style])[] = [
  ["POST /v1/leases", "LockService/OpenLease"],
  ["POST /v1/leases/{lease_id}:renew", "LockService/RenewLease"],
  ["DELETE /v1/leases/{lease_id}", "LockService/RevokeLease"],
  ["GET /v1/leases", "LockService/ListLeases"],
  ["POST /v1/locks/{name}:acquire", "LockService/Acquire", "acquired"],
  ["POST /v1/locks:acquire", "LockService/Acquire", "acquired"],
  ["POST /v1/locks/{name}:release", "LockService/Release"],
  ["POST /v1/requests/{request_id}:cancel", "LockService/Cancel"],
  ["GET /v1/locks/{name}:verify", "LockService/Verify"],
  ["GET /v1/locks/{name}", "LockService/Check"],
  ["GET /v1/locks", "LockService/ListLocks"],
  ["GET /v1/locks/{name}/waiters", "LockService/ListWaiters"],
  ["GET /v1/events", "LockService/Watch", "events"],
  ["POST /v1/locks/{name}:proclaim", "LockService/Proclaim"],
  ["POST /v1/locks/{name}:yield", "LockService/AskYield"],
  ["POST /v1/locks/{name}:forceRelease", "LockService/ForceRelease"],
  ["GET /v1/waits", "LockService/GetWaitGraph"],
  ["GET /v1/queues", "LockService/ListQueues"],
  ["GET /v1/waiters", "LockService/ListLeaseWaiters"],
  ["GET /v1/deadlocks", "LockService/ListDeadlocks"],
  ["GET /v1/backup", "LockService/BackUp", "file"],
  ["POST /v1/elections/{name}:campaign", "ElectionService/Campaign", "acquired"],
  ["POST /v1/elections/{name}:proclaim", "ElectionService/ProclaimLeader"],
  ["GET /v1/elections/{name}:observe", "ElectionService/Observe", "events"],
  ["POST /v1/elections/{name}:resign", "ElectionService/Resign"],
  ["GET /v1/cluster", "ClusterService/GetCluster"],
  ["GET /v1/members", "ClusterService/ListMembers"],
  ["POST /v1/members", "ClusterService/AddMember"],
  ["DELETE /v1/members/{node_id}", "ClusterService/RemoveMember"],
  ["POST /v1/log-level", "ClusterService/SetLogLevel"],
];

export const nativeRoutes: readonly NativeRoute[] = table.map(([route, call, style = "response"]) => {
  const [verb, path] = route.split(" ") as [NativeRoute["verb"], string];
  const single = path === "/v1/locks/{name}:acquire";
  return { verb, path, call: `lockmgr.v1.${call}`, style, single };
});
