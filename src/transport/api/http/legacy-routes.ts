// Adds the HTTP routes of the leased interface.

import { status } from "@grpc/grpc-js";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { millis } from "../../../actors/scalars.ts";
import {
  AcquireLockRequest,
  CreateLeaseRequest,
  GetStatusRequest,
  ReleaseLockRequest,
  RenewLeaseRequest,
} from "../../generated/lowkey/v1/lock.ts";
import { idempotencyKey, type Procedure } from "../legacy/invoke.ts";
import type { LeasedProcedures } from "../legacy/leased.ts";
import type { Meter, Metrics } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import { grpcStatus, isFailure, leasedHttpStatus } from "../status-codes.ts";
import { type Fields, readJson, type Values, writeJson } from "./json.ts";
import { refuseMethods, sendError } from "./server.ts";

/** A procedure as a route. */
interface Route<F extends Fields, Response> {
  readonly fields: F;
  readonly procedure: Procedure<Values<F>, Response>;
  readonly encode: (request: Values<F>) => Uint8Array;
  readonly meter: Meter;
}

const none = new Uint8Array();

/** Adds the routes of the leased interface. */
export function addLeasedRoutes(
  app: FastifyInstance,
  context: RequestContext,
  leased: LeasedProcedures,
  metrics: Metrics,
): void {
  const add = <F extends Fields, Response extends object>(
    method: "GET" | "POST" | "DELETE",
    url: string,
    { name, ...route }: Omit<Route<F, Response>, "meter"> & { readonly name: string },
  ): void => {
    const meter = metrics.meter(`lowkey.v1.LockService/${name}`, "http");
    app.route({ method, url, exposeHeadRoute: false, handler: serve(context, { ...route, meter }) });
    refuseMethods(app, { url, served: [method], refuse: methodNotAllowed });
  };
  add("POST", "/v1/lease", {
    name: "CreateLease",
    fields: { ownerId: "string", ttlSeconds: "int64" },
    procedure: leased.createLease,
    encode: (request) => CreateLeaseRequest.encode(request).finish(),
  });
  add("POST", "/v1/lease/renew", {
    name: "RenewLease",
    fields: { leaseId: "uint64" },
    procedure: leased.renewLease,
    encode: (request) => RenewLeaseRequest.encode(request).finish(),
  });
  add("POST", "/v1/lock/acquire", {
    name: "AcquireLock",
    fields: { lockName: "string", ownerId: "string", leaseId: "uint64" },
    procedure: leased.acquireLock,
    encode: (request) => AcquireLockRequest.encode(request).finish(),
  });
  add("POST", "/v1/lock/release", {
    name: "ReleaseLock",
    fields: { lockName: "string", leaseId: "uint64" },
    procedure: leased.releaseLock,
    encode: (request) => ReleaseLockRequest.encode(request).finish(),
  });
  add("GET", "/v1/status", {
    name: "GetStatus",
    fields: {},
    procedure: leased.getStatus,
    encode: (request) => GetStatusRequest.encode(request).finish(),
  });
  add("POST", "/v1/cluster/peers", {
    name: "AddPeer",
    fields: { nodeId: "string", raftAddress: "string" },
    procedure: leased.addPeer,
    encode: () => none,
  });
  add("DELETE", "/v1/cluster/peers/:nodeId", {
    name: "RemovePeer",
    fields: { nodeId: "string" },
    procedure: leased.removePeer,
    encode: () => none,
  });
}

/** The response to a wrong method in the leased interface: 501, as in the earlier system, not 405. */
const methodNotAllowed = (_request: FastifyRequest, reply: FastifyReply): void =>
  sendError(reply, 501, "Method Not Allowed", status.UNIMPLEMENTED);

/** Serves a route. If the client disconnects, the call is cancelled. */
function serve<F extends Fields, Response extends object>(
  { settings, now, calls }: RequestContext,
  { fields, procedure, encode, meter }: Route<F, Response>,
) {
  return (request: FastifyRequest, reply: FastifyReply): void => {
    const startedAt = now();
    const count = (code: status): void => meter.count(code, 0, millis(now() - startedAt));
    const done = (result: Response | Parameters<typeof isFailure>[0]): void => {
      if (!isFailure(result)) {
        count(status.OK);
        reply.type("application/json").send(writeJson(result));
        return;
      }
      const code = grpcStatus[result.reason];
      count(code);
      sendError(reply, leasedHttpStatus[code], result.message, code);
    };
    const body = readJson(request.body instanceof Uint8Array ? request.body : none, fields);
    // The fields in the path have the names of the request's fields.
    const decoded = typeof body === "string" ? body : { ...body, ...(request.params as object) };
    if (typeof decoded === "string") {
      done({ reason: "invalid", message: decoded });
      return;
    }
    const key = idempotencyKey((name) => request.headers[name]?.toString(), settings);
    const { caller } = request;
    const bytes = encode(decoded);
    const call = procedure(
      {
        request: decoded,
        bytes,
        caller,
        key,
        budget: settings.requestMsMax,
        receivedAt: startedAt,
        carrier: request.headers,
      },
      done,
    );
    if (call === null) return;
    reply.raw.on("close", () => {
      if (calls.cancel(call)) count(status.CANCELLED);
    });
  };
}
