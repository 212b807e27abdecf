// Adds the HTTP routes of the leased interface, and translates its JSON. Requests are those of the native interface,
// except that unknown fields are ignored. Responses have names in lowerCamelCase and 64-bit numbers as strings, as in
// the earlier system.

import { status } from "@grpc/grpc-js";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { methodNamed } from "../descriptors.ts";
import { leasedService } from "../legacy/leased.ts";
import type { Methods } from "../methods.ts";
import type { Metrics } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import type { ApiMethod } from "../requests/method.ts";
import { run } from "../requests/request.ts";
import { type Failure, grpcStatus, isFailure, leasedHttpStatus } from "../status-codes.ts";
import { type DecodeError, isDecodeError, type Message, readMessage, readObject, type Schema } from "./message-json.ts";
import { respond } from "./response.ts";
import { refuseMethods, sendError } from "./server.ts";
import { HttpStream } from "./stream.ts";

const routes = [
  ["POST", "/v1/lease", "CreateLease"],
  ["POST", "/v1/lease/renew", "RenewLease"],
  ["POST", "/v1/lock/acquire", "AcquireLock"],
  ["POST", "/v1/lock/release", "ReleaseLock"],
  ["GET", "/v1/status", "GetStatus"],
  ["POST", "/v1/cluster/peers", "AddPeer"],
  ["DELETE", "/v1/cluster/peers/:nodeId", "RemovePeer"],
] as const;

interface Context {
  readonly context: RequestContext;
  readonly methods: Methods;
  readonly metrics: Metrics;
}

export function addLeasedRoutes(app: FastifyInstance, { context, methods, metrics }: Context): void {
  for (const [verb, url, name] of routes) {
    const method = methods.get(`${leasedService}/${name}`) as ApiMethod;
    const handler = serve(context, method, metrics);
    const methodOf = (): string => method.name;
    app.route({ method: verb, url, exposeHeadRoute: false, handler, config: { methodOf } });
    refuseMethods(app, { url, served: [verb], refuse: methodNotAllowed });
  }
}

/** The response to a wrong method in the leased interface: 501, as in the earlier system, not 405. */
const methodNotAllowed = (_request: FastifyRequest, reply: FastifyReply): void =>
  sendError(reply, 501, "Method Not Allowed", status.UNIMPLEMENTED);

function serve(context: RequestContext, method: ApiMethod, metrics: Metrics) {
  const { name } = method;
  const route = { context, meter: metrics.meter(name, "http") };
  const { input } = methodNamed(name);
  return (received: FastifyRequest, reply: FastifyReply): void => {
    const { body, params, headers, caller } = received;
    const stream = new HttpStream(route, reply);
    const done = (result: object | Failure): void => {
      const code = isFailure(result) ? grpcStatus[result.reason] : status.OK;
      stream.close(code, 0, isFailure(result) ? result.reason : undefined);
      if (isFailure(result)) sendError(reply, leasedHttpStatus[grpcStatus[result.reason]], result.message, code);
      else respond(reply, 200, writeResponse(result));
    };
    const inBody = readRequest(body as Uint8Array | undefined, input);
    if (isDecodeError(inBody)) return done({ reason: "invalid", message: inBody.problem });
    // The fields in the path have the names of the request's fields.
    const message = { ...inBody, ...(params as object) };
    const encoded = method.codec.encode(message).finish();
    const arrival = { input: message, size: encoded.length, receivedAt: stream.startedAt, headers, encoded, caller };
    stream.call = run(context, method, arrival, done).call;
  };
}

/** Passes the known fields to the native reader, in the order of the schema. */
export function readRequest(body: Uint8Array | undefined, { fields }: Schema): Message | DecodeError {
  const given = readObject(body);
  if (typeof given === "string") return { problem: given };
  const request: Message = {};
  for (const field of fields) {
    const { name, localName } = field;
    if (name !== localName && given[name] != null && given[localName] != null) {
      return { problem: `${name} is given twice, as ${name} and as ${localName}` };
    }
    const read = readMessage({ [name]: given[name] ?? given[localName] ?? null }, { fields: [field] });
    if (isDecodeError(read)) return read;
    request[localName] = read[localName];
  }
  return request;
}

/** Leaves out empty lists and absent fields. */
export const writeResponse = (message: object): string =>
  JSON.stringify(message, (_name, value: unknown) => {
    if (typeof value === "bigint") return value.toString();
    return Array.isArray(value) && value.length === 0 ? undefined : value;
  });
