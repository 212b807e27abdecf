// Every call of a node with the right that it needs, and the ways in which a client can send it. A request is written
// once, as JSON. What is sent over gRPC, over HTTP and in a session is derived from it.

import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { json } from "node:stream/consumers";
import { type Client, Metadata, type MethodDefinition, type ServiceError, status } from "@grpc/grpc-js";
import { messageNamed, methodNamed } from "../../../src/transport/api/descriptors.ts";
import { isDecodeError, readMessage } from "../../../src/transport/api/http/message-json.ts";
import { pathFields } from "../../../src/transport/api/http/request.ts";
import { type NativeRoute, nativeRoutes } from "../../../src/transport/api/http/routes.ts";
import { LockServiceService as StatelessService } from "../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";
import { ClusterServiceService } from "../../../src/transport/generated/lockmgr/v1/cluster.ts";
import { ElectionServiceService } from "../../../src/transport/generated/lockmgr/v1/election.ts";
import { HistoryServiceService } from "../../../src/transport/generated/lockmgr/v1/history.ts";
import { LeaseServiceService } from "../../../src/transport/generated/lockmgr/v1/lease.ts";
import { LockServiceService } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { TicketServiceService } from "../../../src/transport/generated/lockmgr/v1/ticket.ts";
import { LockServiceService as LeasedService } from "../../../src/transport/generated/lowkey/v1/lock.ts";
import type { ClientPayload, SessionClient } from "../../server/transport/api/v1/session-client.ts";
import type { Site } from "../../support/nodes/node-process.ts";

/**
 * "proof": any client that has proved its identity. "some": `see` for some lock. "all": `manage` for all locks. The
 * others are rights for the lock in the request.
 */
export type Need = "proof" | "some" | "see" | "hold" | "manage" | "all";
type Json = Readonly<Record<string, unknown>>;

export interface Row {
  /** "package.Service/Method" */
  readonly call: string;
  readonly need: Need;
  readonly request: (lock: string, site: Site, spentTicket: string) => Json;
}

/** No such lease or grant exists, so that a permitted call has no effect on others. */
const lease_id = 999_999;
const token = 999_999;
const owner = "anna";
const reason = "maintenance";

/** An existing member with its own address. */
const member = ({ env, regionPort }: Site) => ({ node_id: env.NODE_ID, address: `127.0.0.1:${regionPort}` });

const native: readonly (readonly [call: string, need: Need, request: Row["request"]])[] = [
  ["LockService/OpenLease", "some", () => ({ owner, ttl_ms: 5_000 })],
  ["LockService/RenewLease", "some", () => ({ lease_id })],
  ["LeaseService/SetLeaseTtl", "some", () => ({ lease_id, ttl_ms: 300_000 })],
  ["LockService/RevokeLease", "some", () => ({ lease_id })],
  ["LockService/ListLeases", "some", () => ({})],
  ["LockService/Acquire", "hold", (lock) => ({ demands: [{ lock }], owner, ttl_ms: 5_000 })],
  ["LockService/Acquire", "hold", (lock) => ({ demands: [{ lock, mode: "shared" }], lease_id })],
  ["LockService/Release", "hold", (lock) => ({ lock, lease_id, token })],
  ["TicketService/Detach", "hold", (lock) => ({ lock, lease_id, token, ttl_ms: 5_000 })],
  ["TicketService/TakeOver", "hold", (lock, _site, ticket) => ({ demands: [{ lock }], lease_id, ticket })],
  ["TicketService/ReleaseTicket", "some", (_lock, _site, ticket) => ({ ticket })],
  ["LockService/Cancel", "some", () => ({ request_id: "1", owner })],
  ["LockService/Cancel", "some", () => ({ request_id: "1", listed: true })],
  ["LockService/Verify", "see", (lock) => ({ lock, token })],
  ["LockService/Check", "see", (lock) => ({ lock })],
  ["LockService/ListLocks", "see", (lock) => ({ prefix: lock })],
  ["LockService/ListLocks", "some", () => ({})],
  ["LockService/ListWaiters", "see", (lock) => ({ lock })],
  ["LockService/Watch", "see", (lock) => ({ lock })],
  ["LockService/Watch", "see", (lock) => ({ prefix: lock })],
  ["LockService/Watch", "some", () => ({ lease_id })],
  ["LockService/Proclaim", "hold", (lock) => ({ lock, lease_id, token, metadata: "x" })],
  ["LockService/AskYield", "hold", (lock) => ({ lock, token, reason })],
  ["LockService/AskYield", "manage", (lock) => ({ lock, token, reason, force: true })],
  ["LockService/ForceRelease", "manage", (lock) => ({ lock, token, reason })],
  ["LockService/GetWaitGraph", "some", () => ({})],
  ["LockService/ListQueues", "see", (lock) => ({ prefix: lock })],
  ["LockService/ListQueues", "some", () => ({})],
  ["LockService/ListLeaseWaiters", "some", () => ({ lease_id })],
  ["LockService/ListDeadlocks", "some", () => ({})],
  ["LockService/BackUp", "all", () => ({})],
  ["ElectionService/Campaign", "hold", (election) => ({ election, lease_id })],
  ["ElectionService/ProclaimLeader", "hold", (election) => ({ election, lease_id, token, value: "x" })],
  ["ElectionService/Observe", "see", (election) => ({ election })],
  ["ElectionService/Resign", "some", () => ({ lease_id, token })],
  ["HistoryService/ListHistory", "see", (lock) => ({ lock })],
  ["HistoryService/ListHistory", "see", (lock) => ({ prefix: lock })],
  ["HistoryService/ListHistory", "some", () => ({})],
  ["HistoryService/RankLocks", "see", (lock) => ({ prefix: lock })],
  ["HistoryService/RankLocks", "some", () => ({})],
  ["ClusterService/GetCluster", "some", () => ({})],
  ["ClusterService/GetUsage", "some", () => ({})],
  ["ClusterService/ListMembers", "some", () => ({})],
  ["ClusterService/AddMember", "all", (_lock, site) => member(site)],
  ["ClusterService/SetLogLevel", "all", () => ({ level: "info" })],
  ["ClusterService/TransferLeader", "all", () => ({ node_id: "nobody" })],
  ["ClusterService/RemoveMember", "all", () => ({ node_id: "nobody" })],
];

const stateless: typeof native = [
  ["AcquireLock", "hold", (lock_id) => ({ lock_id, client_id: owner, timeout_ms: 5_000 })],
  ["ReleaseLock", "hold", (lock_id) => ({ lock_id, client_id: owner, fencing_token: token })],
  ["CheckLock", "see", (lock_id) => ({ lock_id })],
];

const leased: typeof native = [
  ["CreateLease", "some", () => ({ owner_id: owner, ttl_seconds: 5 })],
  ["RenewLease", "some", () => ({ lease_id })],
  ["Heartbeat", "some", () => ({ lease_id })],
  ["AcquireLock", "hold", (lock_name) => ({ lock_name, owner_id: owner, lease_id })],
  ["ReleaseLock", "hold", (lock_name) => ({ lock_name, lease_id })],
  ["GetStatus", "proof", () => ({})],
  [
    "AddPeer",
    "all",
    (_lock, { env, regionPort }) => ({ node_id: env.NODE_ID, raft_address: `127.0.0.1:${regionPort}` }),
  ],
  ["RemovePeer", "all", () => ({ node_id: "nobody" })],
];

const rowsOf = (service: string, table: typeof native): readonly Row[] =>
  table.map(([method, need, request]) => ({ call: `${service}${method}`, need, request }));

export const rows: readonly Row[] = [
  ...rowsOf("lockmgr.v1.", native),
  ...rowsOf("com.geastalt.lock.grpc.LockService/", stateless),
  ...rowsOf("lowkey.v1.LockService/", leased),
];

const leasedRoutes: Readonly<Record<string, string>> = {
  CreateLease: "POST /v1/lease",
  RenewLease: "POST /v1/lease/renew",
  AcquireLock: "POST /v1/lock/acquire",
  ReleaseLock: "POST /v1/lock/release",
  GetStatus: "GET /v1/status",
  AddPeer: "POST /v1/cluster/peers",
  RemovePeer: "DELETE /v1/cluster/peers/{node_id}",
};

/** "allowed" is also the outcome of a request that has nothing to do, for instance because its lease is unknown. */
export type Decision = "allowed" | "forbidden" | "unauthenticated" | `unexpected: ${string}`;

/** A request of a row, for one node. */
export interface Request {
  readonly row: Row;
  readonly json: Json;
}

const isNative = ({ call }: Row): boolean => call.startsWith("lockmgr.v1.");

function decisionOf({ row }: Request, code: number | undefined, reason: unknown): Decision {
  // The errors of the older interfaces have no reason.
  const isDecision = (word: string): boolean => reason === word || (!isNative(row) && reason === undefined);
  if (code === status.UNAUTHENTICATED && reason === "unauthenticated") return "unauthenticated";
  if (code === status.PERMISSION_DENIED && isDecision("forbidden")) return "forbidden";
  // A node makes one backup at a time.
  if (reason === "overloaded" && row.need === "all") return "allowed";
  if (code === status.OK || code === status.NOT_FOUND || code === status.FAILED_PRECONDITION) return "allowed";
  return `unexpected: ${code} (${reason})`;
}

// gRPC.

type Definition = MethodDefinition<never, unknown>;
const definitions = new Map<string, Definition>(
  [
    LockServiceService,
    LeaseServiceService,
    TicketServiceService,
    ElectionServiceService,
    ClusterServiceService,
    HistoryServiceService,
    StatelessService,
    LeasedService,
  ]
    .flatMap((service): Definition[] => Object.values(service))
    .map((definition) => [definition.path.slice(1), definition]),
);
export const methodNames: readonly string[] = [...definitions.keys()];

function messageOf(call: string, json: Json): object {
  const encoded = JSON.stringify(json, (_name, value) => (typeof value === "bigint" ? String(value) : value));
  const message = readMessage(JSON.parse(encoded), methodNamed(call).input);
  if (isDecodeError(message)) throw new Error(`${call}: ${message.problem}`);
  return message;
}

/**
 * Sends any call, and returns its first response. Rejects with a `ServiceError`. Every call is sent as a stream, which
 * looks the same on the connection.
 */
export const send = (client: Client, call: string, json: Json, headers: Readonly<Record<string, string>> = {}) =>
  new Promise<unknown>((resolve, reject) => {
    const { path, requestSerialize, responseDeserialize } = definitions.get(call) as Definition;
    const metadata = new Metadata();
    for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
    stream.on("data", (response) => {
      resolve(response);
      stream.cancel();
    });
    stream.on("error", reject);
    stream.write(messageOf(call, json) as never);
    stream.end();
  });

/** The reason of an error; undefined in the older interfaces. */
export const reasonIn = ({ metadata }: ServiceError): unknown => metadata.get("lockmgr-reason")[0];

export const overGrpc = (client: Client, request: Request): Promise<Decision> =>
  send(client, request.row.call, request.json).then(
    () => "allowed",
    (error: ServiceError) => decisionOf(request, error.code, reasonIn(error)),
  );

// HTTP.

/** The routes of a call. Empty if it has none. */
export function routesOf({ call }: Row): readonly NativeRoute[] {
  const leasedRoute = call.startsWith("lowkey.v1.") ? leasedRoutes[call.slice(call.indexOf("/") + 1)] : undefined;
  if (leasedRoute === undefined) return nativeRoutes.filter((route) => route.call === call);
  const [verb, path] = leasedRoute.split(" ") as [NativeRoute["verb"], string];
  return [{ verb, path, call, style: "response", single: false }];
}

export async function overHttp(
  { http }: Site,
  route: NativeRoute,
  request: Request,
  headers: Readonly<Record<string, string>>,
): Promise<Decision> {
  const [demand = {}] = (request.json.demands ?? []) as readonly Json[];
  const { demands, ...others } = request.json;
  const fields: Record<string, unknown> = route.single ? { ...demand, ...others } : { ...request.json };
  let path = route.path;
  for (const [parameter, field] of pathFields(route)) {
    path = path.replace(`{${parameter}}`, encodeURIComponent(String(field === null ? "x" : fields[field.name])));
    if (field !== null) delete fields[field.name];
  }
  const isPost = route.verb === "POST";
  const query = isPost ? "" : `?${new URLSearchParams(fields as Record<string, string>)}`;
  // A new connection: fetch may take one that it has opened in advance, and that the node is just closing as unused.
  const sent = httpRequest(`${http}${path}${query}`, { method: route.verb, headers, agent: false });
  const [response] = await once(sent.end(isPost ? JSON.stringify(fields) : undefined), "response");
  if (response.statusCode < 300) {
    sent.on("error", () => undefined).destroy();
    return "allowed";
  }
  const { code, reason } = (await json(response)) as { code: number; reason?: string };
  const expected = { 401: status.UNAUTHENTICATED, 403: status.PERMISSION_DENIED }[response.statusCode as number];
  return expected === undefined || expected === code
    ? decisionOf(request, code, reason)
    : `unexpected: HTTP status ${response.statusCode} with code ${code}`;
}

// Sessions.

/** The fields of `ClientMessage` by the name of their message type. */
export const sessionFields: ReadonlyMap<string, ClientPayload["$case"]> = new Map(
  messageNamed("lockmgr.v1.ClientMessage").fields.flatMap(({ message, localName }) =>
    message === undefined ? [] : [[message.typeName, localName as ClientPayload["$case"]] as const],
  ),
);

/** The field of `ClientMessage` that sends a call in a session. */
export const sessionFieldOf = ({ call }: Row): ClientPayload["$case"] | undefined =>
  sessionFields.get(methodNamed(call).input.typeName);

export async function inSession(
  session: SessionClient,
  $case: ClientPayload["$case"],
  request: Request,
): Promise<Decision> {
  const [id = 0n] = session.say({ $case, value: messageOf(request.row.call, request.json) } as ClientPayload);
  const response = await session.next(id);
  return response.$case === "error" ? decisionOf(request, response.value.code, response.value.reason) : "allowed";
}
