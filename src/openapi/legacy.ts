// The older interface over HTTP in the OpenAPI document. Its requests are read more leniently than the document says,
// for the sake of existing clients: unknown fields are ignored, names may be in lowerCamelCase, and numbers may be
// strings of their digits.

import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import type { Settings } from "../config/settings.ts";
import { methodNamed } from "../transport/api/descriptors.ts";
import { type JsonSchema, numberSchema } from "../transport/api/http/openapi.ts";
import { type FieldLimits, id, idempotencyKeyBytesMax, name, number, ttlSecondsMax } from "../transport/api/limits.ts";
import { addMemberLimits } from "../transport/api/v1/conversions.ts";
import { commentOf } from "./comments.ts";
import { addComponent, isAlwaysPresent, json, requestObject } from "./schemas.ts";

const table: readonly (readonly [route: string, method: string, summary: string, example?: object])[] = [
  ["POST /v1/lease", "CreateLease", "Opens a lease", { owner_id: "billing-1", ttl_seconds: 10 }],
  ["POST /v1/lease/renew", "RenewLease", "Renews a lease", { lease_id: 7 }],
  [
    "POST /v1/lock/acquire",
    "AcquireLock",
    "Acquires a lock under a lease. If another client holds it, the status is 400 with code 9",
    { lock_name: "invoices/2026", owner_id: "billing-1", lease_id: 7 },
  ],
  ["POST /v1/lock/release", "ReleaseLock", "Releases a lock", { lock_name: "invoices/2026", lease_id: 7 }],
  ["GET /v1/status", "GetStatus", "Returns the status of the node and its cluster"],
  [
    "POST /v1/cluster/peers",
    "AddPeer",
    "Adds a member to the region of this node",
    { node_id: "node-4", raft_address: "10.0.0.4:9091" },
  ],
  ["DELETE /v1/cluster/peers/{nodeId}", "RemovePeer", "Removes a member"],
];

const limits = (settings: Settings): FieldLimits => ({
  ownerId: name,
  lockName: name,
  nodeId: addMemberLimits.nodeId,
  raftAddress: addMemberLimits.address,
  leaseId: id,
  ttlSeconds: number(1, ttlSecondsMax(settings)),
});

/** Responses have lease ids as strings, and clients may send them back unchanged. */
const numberOrDigits: JsonSchema = { type: ["integer", "string"], pattern: numberSchema(id, true).pattern };

const idempotencyKey: JsonSchema = {
  name: "Idempotency-Key",
  in: "header",
  description: "Identifies the request. A retry with the same key and body gets the response of the first attempt.",
  schema: { type: "string", maxLength: idempotencyKeyBytesMax },
};

const nodeIdInPath: JsonSchema = {
  name: "nodeId",
  in: "path",
  required: true,
  description: "The name of the member.",
  schema: { type: "string", minLength: 1 },
  example: "node-4",
};

/** The operations of the older interface, by route. `refusals` are the meanings of the statuses. */
export function leasedOperations(
  settings: Settings,
  refusals: Readonly<Record<string, string>>,
): readonly (readonly [route: string, operation: JsonSchema])[] {
  const error = addComponent("LeasedError", {
    type: "object",
    description: "The error of a call in the older interface.",
    properties: {
      code: { type: "integer", description: "The gRPC status code." },
      message: { type: "string", description: "A message for people." },
      details: { type: "array", maxItems: 0, description: "Always empty." },
    },
    required: ["code", "message", "details"],
  });
  const responses = Object.fromEntries(
    Object.entries(refusals).map(([code, description]) => [code, { description, content: json(error) }]),
  );
  return table.map(([route, method, summary, example]) => {
    const { input: request, output: response } = methodNamed(`lowkey.v1.LockService/${method}`);
    const schema = requestObject(request.fields, commentOf(request), limits(settings));
    const properties = schema.properties as Readonly<Record<string, JsonSchema>>;
    const lease = "lease_id" in properties ? { lease_id: { ...properties.lease_id, ...numberOrDigits } } : {};
    const body = { ...schema, properties: { ...properties, ...lease }, additionalProperties: true };
    const operation = {
      operationId: `leased${method}`,
      tags: ["leased"],
      summary,
      ...(route.endsWith("{nodeId}") && { parameters: [nodeIdInPath] }),
      ...(example === undefined
        ? {}
        : { parameters: [idempotencyKey], requestBody: { required: true, content: json(body, example) } }),
      responses: {
        200: { description: commentOf(response) || "Success.", content: json(responseSchema(response)) },
        ...responses,
      },
    };
    return [route, operation] as const;
  });
}

/** Responses have names in lowerCamelCase and 64-bit numbers as strings. Empty lists and absent fields are left out. */
function responseSchema(message: DescMessage): JsonSchema {
  const always = message.fields.filter((field) => field.fieldKind !== "list" && isAlwaysPresent(field));
  const description = commentOf(message);
  return {
    type: "object",
    ...(description === "" ? {} : { description }),
    properties: Object.fromEntries(message.fields.map((field) => [field.localName, fieldSchema(field)])),
    required: always.map(({ localName }) => localName),
  };
}

function fieldSchema(field: DescField): JsonSchema {
  const description = commentOf(field);
  if (field.message === undefined) return { ...scalars[field.scalar ?? ScalarType.STRING], description };
  const schema = responseSchema(field.message);
  return field.fieldKind === "list" ? { type: "array", items: schema, description } : { ...schema, description };
}

const digits = { type: "string", pattern: "^[0-9]+$" };
const scalars: Readonly<Partial<Record<ScalarType, JsonSchema>>> = {
  [ScalarType.STRING]: { type: "string" },
  [ScalarType.BOOL]: { type: "boolean" },
  [ScalarType.DOUBLE]: { type: "number" },
  [ScalarType.INT32]: { type: "integer" },
  [ScalarType.UINT32]: { type: "integer" },
  [ScalarType.INT64]: digits,
  [ScalarType.UINT64]: digits,
};
