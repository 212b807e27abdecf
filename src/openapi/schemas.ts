// Messages as schemas of OpenAPI 3.1, made from their descriptors, the comments in the .proto files, and the limits by
// which requests are checked: a request is valid by its schema exactly if no field of it is refused. Two differences
// remain. JSON Schema counts characters, and the limits of texts are in bytes. A node also accepts a 32-bit number as a
// string, which the schema leaves out so that generated clients have a plain integer.

import { type DescEnum, type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { FeatureSet_FieldPresence } from "@bufbuild/protobuf/wkt";
import { wordOf } from "../transport/api/http/message-json.ts";
import { type JsonSchema, numberSchema } from "../transport/api/http/openapi.ts";
import { isToken } from "../transport/api/http/request.ts";
import { type FieldLimits, id, type Limit, textBytesMax } from "../transport/api/limits.ts";
import { commentOf } from "./comments.ts";

/** The schemas of the document, by name. */
export const components = new Map<string, JsonSchema>();

export const refer = (name: string): JsonSchema => ({ $ref: `#/components/schemas/${name}` });

export const json = (schema: JsonSchema, example?: object): JsonSchema => ({
  "application/json": { schema, ...(example === undefined ? {} : { example }) },
});

export function addComponent(name: string, schema: JsonSchema): JsonSchema {
  components.set(name, schema);
  return refer(name);
}

/** Refers to the schema of a message or an enum, and adds it if the document does not have it yet. */
export function referTo(to: DescMessage | DescEnum): JsonSchema {
  if (!components.has(to.name)) {
    // A message may contain itself.
    components.set(to.name, {});
    components.set(to.name, to.kind === "message" ? responseObject(to.fields, commentOf(to)) : enumSchema(to));
  }
  return refer(to.name);
}

/** An object in a response, which has all fields that are neither optional nor in a choice. */
export function responseObject(fields: readonly DescField[], comment: string, always?: readonly string[]): JsonSchema {
  const required = always ?? fields.filter(isAlwaysPresent).map(({ name }) => name);
  return {
    type: "object",
    ...described(comment),
    properties: Object.fromEntries(fields.map((field) => [field.name, fieldSchema(field)])),
    ...(required.length === 0 ? {} : { required }),
  };
}

/** Lists that nodes of a release do not send. A list cannot be `optional` in a schema of protobuf. */
const addedLists = ["GetClusterResponse.strangers", "GetClusterResponse.limit_hits", "Link.history_spans"];

export const isAlwaysPresent = ({ presence, parent, name }: DescField): boolean =>
  presence !== FeatureSet_FieldPresence.EXPLICIT && !addedLists.includes(`${parent.name}.${name}`);

function fieldSchema(field: DescField): JsonSchema {
  const type = field.message ?? field.enum;
  const schema = type === undefined ? scalars[field.scalar as ScalarType] : referTo(type);
  return {
    ...(field.fieldKind === "list" ? { type: "array", items: schema } : schema),
    ...described(commentOf(field)),
  };
}

const described = (comment: string): JsonSchema => (comment === "" ? {} : { description: inJsonTerms(comment) });

const unsigned = { type: "integer", format: "int64", minimum: 0 };
const scalars: Readonly<Partial<Record<ScalarType, JsonSchema>>> = {
  [ScalarType.STRING]: { type: "string" },
  [ScalarType.BOOL]: { type: "boolean" },
  [ScalarType.DOUBLE]: { type: "number" },
  [ScalarType.INT32]: { type: "integer", format: "int32" },
  [ScalarType.INT64]: { type: "integer", format: "int64" },
  [ScalarType.UINT32]: unsigned,
  [ScalarType.UINT64]: unsigned,
};

/** Whether a request must have this field. A choice requires one of its fields, but no particular one. */
export function isRequired({ localName, oneof, proto }: DescField, limits: FieldLimits): boolean {
  const limit = limits[localName];
  if (limit === undefined || oneof !== undefined || proto.proto3Optional) return false;
  return limit.type === "text" ? limit.bytesMin > 0 : limit.type === "number" ? limit.min > 0 : limit.type === "list";
}

/** An object in a request. Most fields that are not required may also be null. */
export function requestObject(fields: readonly DescField[], comment: string, limits: FieldLimits): JsonSchema {
  const required = fields.filter((field) => isRequired(field, limits)).map(({ name }) => name);
  const property = (field: DescField): JsonSchema => {
    if (isToken(field)) return requestField(field, { token: id });
    const schema = requestField(field, limits);
    return required.includes(field.name) ? schema : nullable(schema);
  };
  const choice = fields.filter(({ oneof }) => oneof !== undefined);
  return {
    type: "object",
    ...described(comment),
    properties: Object.fromEntries(fields.map((field) => [field.name, property(field)])),
    ...(required.length === 0 ? {} : { required }),
    ...(choice.length === 0 ? {} : { oneOf: choice.map(chosen) }),
    ...(fields.some(({ name }) => name === "permits") ? { anyOf: demandForms } : {}),
    additionalProperties: false,
  };
}

/**
 * One field of a choice is given, and the others are absent or null. A request with a ttl of its own has an owner and
 * cannot wait.
 */
const chosen = ({ name }: DescField, _index: number, choice: readonly DescField[]): JsonSchema => ({
  required: name === "ttl_ms" ? [name, "owner"] : [name],
  properties: {
    ...Object.fromEntries(choice.map((other) => [other.name, { type: "null" }])),
    [name]: { not: { type: "null" } },
    ...(name === "ttl_ms" ? { owner: { type: "string", minLength: 1 }, wait_ms: { enum: [0, "0", null] } } : {}),
  },
});

/** Only a semaphore has a limit, and more than one permit. */
const demandForms: readonly JsonSchema[] = [
  {
    properties: { mode: { const: "semaphore" }, limit: { type: "integer", minimum: 1 } },
    required: ["mode", "limit"],
  },
  { properties: { mode: { not: { const: "semaphore" } }, permits: { maximum: 1 }, limit: { maximum: 0 } } },
];

const nullable = ({ type, description, ...schema }: JsonSchema): JsonSchema =>
  type === undefined
    ? { anyOf: [schema, { type: "null" }], description }
    : { type: [type, "null"].flat(), ...schema, description };

/** A field of a request, within its limit. */
export function requestField(field: DescField, limits: FieldLimits): JsonSchema {
  const limit = limits[field.localName];
  return limit === undefined ? fieldSchema(field) : { ...limitSchema(field, limit), ...described(commentOf(field)) };
}

function limitSchema({ scalar, message }: DescField, limit: Limit): JsonSchema {
  switch (limit.type) {
    case "text":
      return { type: "string", minLength: limit.bytesMin, maxLength: limit.bytesMax };
    case "number":
      return numberSchema(limit, scalar === ScalarType.INT64 || scalar === ScalarType.UINT64);
    case "pageToken":
      return { type: "string", pattern: limit.pattern.source };
    case "true":
      return { type: "boolean", enum: [true] };
    case "names":
      return { type: "array", maxItems: limit.max, items: { type: "string", minLength: 1, maxLength: textBytesMax } };
    case "message":
      return message === undefined ? {} : requestObject(message.fields, commentOf(message), limit.of);
    case "list": {
      const items = message === undefined ? {} : requestObject(message.fields, commentOf(message), limit.of);
      return { type: "array", minItems: 1, maxItems: limit.max, items };
    }
  }
}

function enumSchema(type: DescEnum): JsonSchema {
  const meanings = type.values.map((value) => `- \`${wordOf(value)}\`: ${inJsonTerms(commentOf(value))}`);
  return {
    type: "string",
    description: [commentOf(type), "", ...meanings].join("\n"),
    enum: type.values.map(wordOf),
  };
}

/** A comment with the values of enums as JSON has them, and without a reference to another comment. */
const inJsonTerms = (comment: string): string =>
  comment
    .replace(
      /\b(?:MODE|ENDING|EVENT_KIND|WAIT_END|QUEUE_ORDER|LEASE_ORDER)_([A-Z_]+)\b/g,
      (_name, word: string) => `\`${word.toLowerCase()}\``,
    )
    .replace(
      /^See LockService\./,
      "Chosen by the client, 1 to 128 bytes, unique for each request. A retry with the same id is executed only once.",
    );
