// Adds the routes of the native interface to the HTTP server. The custom verb follows the last colon of a path, as in
// `/v1/locks/a:acquire`. Names may contain any character: the client encodes a slash as %2F, and in a name that ends
// like a custom verb, the colon as %3A. So a path is matched as it was sent, and its parameters are decoded afterwards.

import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { keepaliveMs as defaultKeepaliveMs } from "../keepalive.ts";
import type { Methods } from "../methods.ts";
import type { Metrics } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import type { ApiMethod } from "../requests/method.ts";
import { type Serve, serveCall } from "./call.ts";
import { type DecodeError, isDecodeError } from "./message-json.ts";
import { percentDecoded, requestReader } from "./request.ts";
import { respondFailure } from "./response.ts";
import { type NativeRoute, nativeRoutes } from "./routes.ts";
import { refuseMethods, sendMethodNotAllowed, sendNotFound } from "./server.ts";
import { serveEvents, serveFile } from "./streams.ts";

interface Context {
  readonly context: RequestContext;
  readonly methods: Methods;
  readonly metrics: Metrics;
  /** The keepalive interval of event streams, for tests. */
  readonly keepaliveMs?: number;
}

/** Adds the routes of the native interface. */
export function addNativeRoutes(app: FastifyInstance, options: Context): void {
  const { context, methods, metrics, keepaliveMs = defaultKeepaliveMs } = options;
  const serve = (route: NativeRoute): Serve => {
    const routeContext = { context, meter: metrics.meter(route.call, "http") };
    if (route.style === "events") return serveEvents(route, routeContext, keepaliveMs);
    if (route.style === "file") return serveFile(routeContext);
    return serveCall(route, methods.get(route.call) as ApiMethod, routeContext);
  };
  const endpoints = nativeRoutes.map((route) => ({
    ...route,
    // The server knows a route with parameters by its prefix.
    url: route.path.replaceAll(":", "::").replace(/\{.*/, "*"),
    pattern: new RegExp(`^${route.path.replace(/\{(\w+)\}/g, "(?<$1>[^/]*)")}$`),
    read: requestReader(route),
    serve: serve(route),
  }));
  for (const url of new Set(endpoints.map((endpoint) => endpoint.url))) {
    const sharing = endpoints.filter((endpoint) => endpoint.url === url);
    const handler = dispatch(sharing);
    const methodOf = (request: FastifyRequest): string | undefined =>
      endpointsAt(sharing, pathOf(request)).find(({ verb }) => verb === request.method)?.call;
    const method = [...new Set(sharing.map(({ verb }) => verb))];
    app.route({ method, url, exposeHeadRoute: false, handler, config: { methodOf } });
    refuseMethods(app, { url, served: method, refuse: handler });
  }
}

interface Endpoint extends NativeRoute {
  readonly pattern: RegExp;
  readonly read: ReturnType<typeof requestReader>;
  readonly serve: Serve;
}

const pathOf = ({ raw: { url = "" } }: FastifyRequest): string => url.split("?", 1)[0] ?? "";

/** The endpoints of a path, one for each HTTP method. */
function endpointsAt(endpoints: readonly Endpoint[], path: string): Endpoint[] {
  // A path without a custom verb would take the verb for a part of the name.
  const found =
    endpoints.find((each) => each.path.includes(":") && each.pattern.test(path)) ??
    endpoints.find(({ pattern }) => pattern.test(path));
  return endpoints.filter((each) => each.path === found?.path);
}

/** Finds the endpoint by path and method, decodes the request, and serves it. */
function dispatch(endpoints: readonly Endpoint[]) {
  return (request: FastifyRequest, reply: FastifyReply): void => {
    const { url = "", method } = request.raw;
    const path = pathOf(request);
    const invalid = ({ problem, isConflict }: DecodeError): void =>
      void respondFailure(reply, { reason: isConflict ? "conflict" : "invalid", message: problem });
    const onPath = endpointsAt(endpoints, path);
    const [found] = onPath;
    if (found === undefined) return sendNotFound(request, reply);
    const parameters: Record<string, string> = {};
    for (const [name, text] of Object.entries(found.pattern.exec(path)?.groups ?? {})) {
      const value = percentDecoded(text);
      if (value === null) return invalid({ problem: `${name} in the path is not valid percent-encoded UTF-8` });
      parameters[name] = value;
    }
    const verbs = onPath.map(({ verb }) => verb);
    const endpoint = onPath.find(({ verb }) => verb === method);
    if (endpoint === undefined) return sendMethodNotAllowed(reply, verbs);
    const body = request.body as Uint8Array | undefined;
    const message = endpoint.read(parameters, url.slice(path.length + 1), body);
    if (isDecodeError(message)) return invalid(message);
    endpoint.serve(reply, message, url.length + (body?.length ?? 0));
  };
}
