// Writes the OpenAPI document of everything that is served over HTTP. It is derived from the tables of routes and
// limits that the server itself uses, and from the comments in the .proto files.

import type { DescField } from "@bufbuild/protobuf";
import type { Settings } from "../config/settings.ts";
import { messageNamed, methodNamed } from "../transport/api/descriptors.ts";
import type { JsonSchema } from "../transport/api/http/openapi.ts";
import { pathFields, requestSchema } from "../transport/api/http/request.ts";
import { type NativeRoute, nativeRoutes } from "../transport/api/http/routes.ts";
import { openApiPath, protocolStatus } from "../transport/api/http/server.ts";
import type { FieldLimits } from "../transport/api/limits.ts";
import { httpStatus, leasedHttpStatus, type Reason, reasonWord } from "../transport/api/status-codes.ts";
import { limitsOf } from "../transport/api/v1/methods.ts";
import { activitySchema } from "./activity.ts";
import { commentOf } from "./comments.ts";
import { type Examples, examples, heldExample, queuedExample } from "./examples.ts";
import { leasedOperations } from "./legacy.ts";
import {
  addComponent,
  components,
  isRequired,
  json,
  refer,
  referTo,
  requestField,
  requestObject,
  responseObject,
} from "./schemas.ts";

const introduction = [
  "A distributed lock service with named locks, leases and fencing tokens. Locks are advisory: send the fencing token to",
  "the resource that the lock protects.\n\n",
  "Names in paths are percent-encoded, including slashes (`%2F`) and colons (`%3A`). 64-bit numbers are JSON numbers.",
  "Unknown fields are errors. Where a schema allows null, it has the same meaning as an absent field.",
  "Give every write a unique `request_id`:",
  "after a 503, repeat it with the same `request_id`, and it is executed only once.",
].join(" ");

/** The document, with the limits of these settings. */
export function generateOpenApi(settings: Settings): JsonSchema {
  addResults();
  const paths: Record<string, Record<string, JsonSchema>> = {};
  const add = (path: string, verb: string, operation: JsonSchema): void => {
    paths[path] = { ...paths[path], [verb.toLowerCase()]: operation };
  };
  for (const route of nativeRoutes) add(route.path, route.verb, operation(route, settings));
  for (const [route, other] of leasedOperations(settings, leasedMeanings)) {
    const [verb = "", path = ""] = route.split(" ");
    add(path, verb, other);
  }
  for (const [path, ...row] of nodeOperations) add(path, "GET", nodeOperation(path, ...row));
  return {
    openapi: "3.1.0",
    info: {
      title: "lockmgr",
      version: settings.version,
      description: introduction,
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: "/", description: "This node. Every node of a cluster serves everything." }],
    security: [{}, { token: [] }],
    tags: [
      { name: "leases", description: "Leases. A lease holds locks as long as the client renews it." },
      { name: "locks", description: "Acquire, release and inspect locks." },
      { name: "requests", description: "Cancel requests." },
      { name: "events", description: "The events of locks, as Server-Sent Events." },
      { name: "waits", description: "The wait-for graph." },
      { name: "history", description: "Who has held a lock or waited for it, and whose attempts have failed." },
      { name: "ranking", description: "The locks with the most waits, refusals and losses." },
      { name: "backup", description: "Back up the locks and leases." },
      { name: "elections", description: "Elections. The holder of a lock is the leader." },
      { name: "members", description: "The members of the cluster." },
      { name: "usage", description: "What the principals use of the lock table." },
      { name: "log-level", description: "The log level of the node." },
      { name: "leased", description: "The older interface: leases and locks, without queues." },
      { name: "node", description: "Health and metrics of the node." },
    ],
    paths,
    components: { schemas: Object.fromEntries([...components].sort()), responses: refusals, securitySchemes },
  };
}

const examplesOf = ({ verb, path }: NativeRoute): Examples => examples[`${verb} ${path}`] ?? {};

function operation(route: NativeRoute, settings: Settings): JsonSchema {
  const [, tag = ""] = /^\/v1\/([\w-]+)/.exec(route.path) ?? [];
  const method = methodNamed(route.call);
  // The comment begins with the routes of the call.
  const description = commentOf(method).replace(
    /^(?:(?:or )?(?:GET|POST|DELETE) \S+(?: for several| \([\w -]+\))?[.,]\s*)+/,
    "",
  );
  const limits = limitsOfRoute(route, settings);
  const inPath = pathFields(route);
  const others = requestSchema(route).fields.filter((field) => ![...inPath.values()].includes(field));
  const parameters = [
    ...[...inPath].map(([name, field]) => parameter({ name, in: "path" }, field, limits, route)),
    ...(route.verb === "POST" ? [] : others).map((field) =>
      parameter({ name: field.name, in: "query" }, field, limits, route),
    ),
    ...(headers[route.style] ?? []),
  ];
  return {
    operationId: route.path.startsWith("/v1/locks:") ? `${method.localName}Several` : method.localName,
    tags: [tag],
    summary: description.split(/(?<=\.)\s/, 1)[0]?.replace(/\.$/, "") ?? "",
    description,
    ...(parameters.length === 0 ? {} : { parameters }),
    ...(route.verb === "POST" ? { requestBody: requestBody(route, others, limits) } : {}),
    responses: { ...successes(route), ...refusalsOf(route) },
  };
}

/** The limits of a route's request. If the route is for a single lock, they include those of its demand. */
function limitsOfRoute({ call, single }: NativeRoute, settings: Settings): FieldLimits {
  const limits = limitsOf(call, settings);
  return single && limits.demands?.type === "list" ? { ...limits, ...limits.demands.of } : limits;
}

function parameter(
  location: { readonly name: string; readonly in: "path" | "query" },
  field: DescField | null,
  limits: FieldLimits,
  route: NativeRoute,
): JsonSchema {
  const { description, ...schema } =
    field === null
      ? {
          type: "string",
          minLength: 1,
          description: "The name of the election. The fencing token identifies the grant.",
        }
      : requestField(field, limits);
  const required = location.in === "path" || (field !== null && isRequired(field, limits));
  const { parameters = {} } = examplesOf(route);
  const example = Object.hasOwn(parameters, location.name) ? { example: parameters[location.name] } : {};
  return { ...location, required, description, schema, ...example };
}

const headers: Readonly<Record<string, readonly JsonSchema[]>> = {
  acquired: [
    {
      name: "Prefer",
      in: "header",
      description:
        "`wait=N`: while the request waits, the 202 response is sent after N seconds instead of 55. " +
        "Waiting does not renew the lease: if you renew only between requests, keep N below a third of the TTL.",
      schema: { type: "string" },
      example: "wait=3",
    },
  ],
  events: [
    {
      name: "Last-Event-ID",
      in: "header",
      description:
        "The `id` of the last event that the client has received. It takes precedence over `after_revision`.",
      schema: { type: "string", pattern: "^[0-9]{0,15}$" },
      example: "1234",
    },
  ],
};

function requestBody(route: NativeRoute, fields: readonly DescField[], limits: FieldLimits): JsonSchema {
  const { input: request } = methodNamed(route.call);
  const name = route.single ? request.name.replace("Request", "OneRequest") : request.name;
  const schema = addComponent(name, requestObject(fields, commentOf(request), limits));
  const required = fields.some((field) => field.oneof !== undefined || isRequired(field, limits));
  return { required, content: json(schema, examplesOf(route).body) };
}

function successes(route: NativeRoute): Record<number, JsonSchema> {
  const { response: example } = examplesOf(route);
  if (route.style === "acquired") {
    return {
      200: { description: "The locks are held.", content: json(refer("Acquired"), example) },
      202: {
        description:
          "The request keeps waiting. Repeat it with the same `request_id` to get its result; it keeps its position.",
        headers: { Location: { description: "The path for repeating the request.", schema: { type: "string" } } },
        content: json(refer("Waiting"), queuedExample),
      },
    };
  }
  const { output: response } = methodNamed(route.call);
  if (route.style === "file") return { 200: { description: "The file.", content: { "application/octet-stream": {} } } };
  const schema = referTo(response);
  const content = route.style === "events" ? eventStream(schema, example) : json(schema, example);
  return { 200: { description: commentOf(response), content } };
}

/** OpenAPI 3.1 cannot describe a stream; tools take the schema to be that of each event. */
function eventStream(schema: JsonSchema, example: object = {}): JsonSchema {
  const properties = {
    id: { type: "string", description: "The revision." },
    event: { type: "string", description: "`over` if the stream ends with an error. Then the data is a Refusal." },
    data: {
      type: "string",
      contentMediaType: "application/json",
      contentSchema: { anyOf: [schema, refer("Refusal")] },
    },
  };
  return {
    "text/event-stream": {
      schema: { type: "object", description: "An event. Lines that begin with a colon are comments.", properties },
      example: { id: String("revision" in example ? example.revision : ""), data: JSON.stringify(example) },
    },
  };
}

const securitySchemes = {
  token: { type: "http", scheme: "bearer", description: "Needed if the service has an access file." },
};

/** Every status of a refusal. */
const meanings = {
  400: "A field is invalid. The message names the field, the problem and the limit.",
  401: "The client has not proved its identity.",
  403: "The client has no right to do this, or the lease belongs to another owner.",
  404: "There is no such lease, lock or path.",
  405: "The path does not have this method. `Allow` lists those that it has.",
  408: "The request did not arrive in time.",
  409: "The state of the lock, the lease or the request does not allow it.",
  410: "Events after that revision are no longer available. Begin again with 0.",
  413: "The body is larger than the limit.",
  414: "The path is longer than the limit.",
  415: "The content type is not supported.",
  429: "A limit is reached. Try again later.",
  431: "The headers are larger than the limit.",
  500: "An internal error.",
  501: "Unknown message type (only in sessions over gRPC).",
  503: "No leader or no majority is reachable, or the outcome is unknown. Retry with the same `request_id`.",
  504: "The deadline of the call has passed (only over gRPC).",
  507: "The disk is nearly full. Nothing new is accepted.",
} satisfies Record<(typeof httpStatus)[Reason] | keyof typeof protocolStatus, string>;

/** The statuses of the older interface, which answers 501 where others answer 405. */
const leasedCodes = [...Object.values(leasedHttpStatus), ...Object.keys(protocolStatus)].map(String);
const leasedMeanings = {
  ...Object.fromEntries(
    Object.entries(meanings).filter(([code]) => code !== "405" && code !== "504" && leasedCodes.includes(code)),
  ),
  400: "A field is invalid (code 3), or another client holds the lock (code 9).",
  501: "The path does not have this method.",
};

const retryAfter = {
  "Retry-After": { description: "When to try again, in seconds.", schema: { type: "integer", minimum: 1 } },
};
const refusalHeaders: Readonly<Record<string, JsonSchema>> = {
  405: { Allow: { description: "The methods of this path.", required: true, schema: { type: "string" } } },
  409: retryAfter,
  429: retryAfter,
  503: retryAfter,
};

/** What every status of a refusal means, with the reasons that have it. Only the older interface answers 501. */
const refusals: Readonly<Record<string, JsonSchema>> = Object.fromEntries(
  Object.entries(meanings).flatMap(([code, meaning]) => {
    if (code === "501" || code === "504") return [];
    const reasons = Object.entries(httpStatus).filter(([, status]) => String(status) === code);
    const words = reasons.map(([reason]) => `\`${reasonWord(reason as Reason)}\``).join(", ");
    const description = words === "" ? meaning : `${meaning} Reasons: ${words}.`;
    const headers = refusalHeaders[code];
    const content = json(refer("Refusal"), code === "409" ? heldExample : undefined);
    return [[code, { description, ...(headers === undefined ? {} : { headers }), content }]];
  }),
);

/** The errors of a route. Even a read can contradict itself (409), but only streams of events depend on a revision. */
function refusalsOf({ style }: Pick<NativeRoute, "style">): Record<string, JsonSchema> {
  const codes = Object.keys(refusals).filter((code) => code !== "410" || style === "events");
  return Object.fromEntries(codes.map((code) => [code, { $ref: `#/components/responses/${code}` }]));
}

/** Adds the schemas for the results of a request for locks, and for errors. */
function addResults(): void {
  const { fields } = messageNamed("lockmgr.v1.AcquireResponse");
  const granted = fields.filter(({ name }) => name === "granted");
  addComponent("Acquired", responseObject(granted, "The locks are held.", ["granted"]));
  const others = fields.filter(({ name }) => name !== "granted");
  const results = responseObject(others, "The error of a call.", ["code", "message", "reason"]);
  const properties = {
    code: { type: "integer", description: "The gRPC status code." },
    message: { type: "string", description: "A message for people." },
    reason: { type: "string", description: "One word for programs, for instance `no-leader`, `stale-token`, `held`." },
  };
  addComponent("Refusal", { ...results, properties: { ...properties, ...(results.properties as object) } });
  addComponent("Waiting", {
    type: "object",
    description: "A request that keeps waiting.",
    properties: {
      queued: referTo(messageNamed("lockmgr.v1.Queued")),
      request_id: {
        type: "string",
        description: "The id of the request. If the client has sent none, the service has chosen it.",
      },
    },
    required: ["queued", "request_id"],
  });
}

const nodeOperations: readonly (readonly [path: string, operationId: string, summary: string])[] = [
  ["/healthz", "isAlive", "Returns whether the node is alive"],
  ["/readyz", "isReady", "Returns whether the node can serve"],
  ["/metrics", "metrics", "Returns the metrics for Prometheus"],
  ["/v1/activity", "activity", "Returns the number and the latency of the requests of the last ten minutes"],
  [openApiPath, "openApi", "Returns this document"],
];

function nodeOperation(path: string, operationId: string, summary: string): JsonSchema {
  const schema = path === "/v1/activity" ? activitySchema : { type: "object" };
  const content = path === "/metrics" ? { "text/plain": { schema: { type: "string" } } } : json(schema);
  const responses = { 200: { description: "Success.", content }, ...refusalsOf({ style: "response" }) };
  return { operationId, tags: ["node"], summary, responses };
}
