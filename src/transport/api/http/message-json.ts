// The JSON format of the native interface, derived from the descriptors. Requests: names in snake_case or
// lowerCamelCase, and enum values with or without their prefix. Unknown fields, wrong types and duplicates are errors.
// Responses: snake_case, enum values in lower case without prefix, and no absent fields.

import {
  type DescEnum,
  type DescEnumValue,
  type DescField,
  type DescMessage,
  type DescOneof,
  ScalarType,
} from "@bufbuild/protobuf";
import { scalarZeroValue } from "@bufbuild/protobuf/reflect";
import { FeatureSet_FieldPresence } from "@bufbuild/protobuf/wkt";
import { numberError } from "../limits.ts";

/** The fields that a message has in JSON. */
export type Schema = Pick<DescMessage, "fields">;

/** An error message for a request that cannot be decoded. */
export interface DecodeError {
  readonly problem: string;
  /** Set if the fields are valid, but exclude each other. */
  readonly isConflict?: true;
}

/** A message in the format of the generated code. */
export type Message = Record<string, unknown>;

const decodeError = (problem: string): DecodeError => ({ problem });
const isObject = (value: unknown): value is Message =>
  typeof value === "object" && value !== null && !Array.isArray(value);
export const isDecodeError = (value: unknown): value is DecodeError => isObject(value) && "problem" in value;

const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/** Decodes a body, which must be an object. Returns an error message if it is not. An empty body has no fields. */
export function readObject(body: Uint8Array | undefined): Message | string {
  try {
    const text = strictUtf8.decode(body);
    const parsed: unknown = text.trim() === "" ? {} : JSON.parse(text);
    return isObject(parsed) ? parsed : "the body must be a JSON object";
  } catch (error) {
    return error instanceof SyntaxError ? `the body is not JSON: ${error.message}` : "the body is not valid UTF-8";
  }
}

/**
 * Decodes the fields of a body, a query or a path. `path` is the position of the message in the request, "" for the
 * request itself.
 */
export function readMessage(given: object, schema: Schema, path = ""): Message | DecodeError {
  const fields = new Map<string, DescField>();
  for (const field of schema.fields) fields.set(field.name, field).set(field.localName, field);
  const values = new Map<DescField, unknown>();
  for (const [name, value] of Object.entries(given)) {
    const field = fields.get(name);
    if (field === undefined) {
      const known = schema.fields.map(({ name: fieldName }) => fieldName).join(", ");
      return decodeError(`unknown field ${quoted(`${path}${name}`)}; the fields are: ${known || "none"}`);
    }
    if (value === null) continue;
    if (values.has(field)) return decodeError(`${path}${field.name} is given twice`);
    values.set(field, value);
  }
  const message: Message = {};
  for (const field of schema.fields) {
    if (field.oneof === undefined) message[field.localName] = missing(field);
    else message[field.oneof.localName] ??= undefined;
  }
  const chosen = new Map<DescOneof, DescField>();
  for (const [field, value] of values) {
    const read = readField(value, field, `${path}${field.name}`);
    if (isDecodeError(read)) return read;
    if (field.oneof === undefined) {
      message[field.localName] = read;
      continue;
    }
    const other = chosen.get(field.oneof);
    if (other !== undefined) {
      const problem = `${path}${field.name} cannot be combined with ${other.name}`;
      // Inside a field, the two make its value invalid.
      return path === "" ? { problem, isConflict: true } : decodeError(problem);
    }
    chosen.set(field.oneof, field);
    message[field.oneof.localName] = { $case: field.localName, value: read };
  }
  return message;
}

/** The value of an absent field. */
function missing(field: DescField): unknown {
  if (field.fieldKind === "list") return [];
  if (field.presence === FeatureSet_FieldPresence.EXPLICIT) return undefined;
  return field.scalar === undefined ? 0 : scalarZeroValue(field.scalar, false);
}

function readField(value: unknown, field: DescField, path: string): unknown {
  if (field.fieldKind !== "list") return readValue(value, field, path);
  if (!Array.isArray(value)) return decodeError(`${path} must be a list`);
  const list: unknown[] = [];
  for (const [index, element] of value.entries()) {
    const read = readValue(element, field, `${path}[${index}]`);
    if (isDecodeError(read)) return read;
    list.push(read);
  }
  return list;
}

function readValue(value: unknown, field: DescField, path: string): unknown {
  if (field.message !== undefined) {
    return isObject(value) ? readMessage(value, field.message, `${path}.`) : decodeError(`${path} must be an object`);
  }
  if (field.enum !== undefined) return readWord(value, field.enum, path);
  if (field.scalar === ScalarType.STRING) {
    return typeof value === "string" ? value : decodeError(`${path} must be a string`);
  }
  if (field.scalar === ScalarType.BOOL) {
    return typeof value === "boolean" ? value : decodeError(`${path} must be true or false`);
  }
  return readNumber(value, field.scalar, path);
}

/** An enum value in JSON: its name in lower case, without the prefix that all values of the enum have. */
export const wordOf = ({ localName }: DescEnumValue): string => localName.toLowerCase();

function readWord(value: unknown, { values }: DescEnum, path: string): number | DecodeError {
  const found = values.find((candidate) => value === candidate.name || value === wordOf(candidate));
  if (found !== undefined) return found.number;
  const words = values.filter(({ number }) => number !== 0).map((candidate) => quoted(wordOf(candidate)));
  return decodeError(`${path} must be one of ${words.join(", ")}`);
}

const limits: Readonly<Partial<Record<ScalarType, { readonly min: bigint; readonly max: bigint }>>> = {
  [ScalarType.UINT32]: { min: 0n, max: 2n ** 32n - 1n },
  [ScalarType.INT32]: { min: -(2n ** 31n), max: 2n ** 31n - 1n },
  [ScalarType.UINT64]: { min: 0n, max: 2n ** 64n - 1n },
  [ScalarType.INT64]: { min: -(2n ** 63n), max: 2n ** 63n - 1n },
};

function readNumber(value: unknown, type: ScalarType, path: string): number | bigint | DecodeError {
  const range = limits[type];
  // No request has a field of another type.
  if (range === undefined) return typeof value === "number" ? value : decodeError(`${path} must be a number`);
  // As in protobuf's own JSON, every integer may be a string.
  const isWhole = typeof value === "string" ? /^-?\d{1,20}$/.test(value) : Number.isInteger(value);
  if (!isWhole) return decodeError(`${path} must be an integer, or a string of digits`);
  // JSON numbers above 2^53 may lose digits. That does no harm: no id, token or limit is that large.
  const number = BigInt(value as string | number);
  const error = numberError(number, range);
  if (error !== null) return decodeError(`invalid ${path}: ${error}`);
  return type === ScalarType.INT64 || type === ScalarType.UINT64 ? number : Number(number);
}

const quoted = (text: string): string => JSON.stringify(text.length > 100 ? `${text.slice(0, 100)}…` : text);

export function writeMessage(message: object, schema: Schema): string {
  const parts: string[] = [];
  for (const field of schema.fields) {
    const value = given(message as Message, field);
    if (value !== undefined) parts.push(`"${field.name}":${writeField(value, field)}`);
  }
  return `{${parts.join(",")}}`;
}

function given(message: Message, { localName, oneof }: DescField): unknown {
  if (oneof === undefined) return message[localName];
  const choice = message[oneof.localName] as { readonly $case: string; readonly value: unknown } | undefined;
  return choice?.$case === localName ? choice.value : undefined;
}

const writeField = (value: unknown, field: DescField): string =>
  field.fieldKind === "list"
    ? `[${(value as readonly unknown[]).map((element) => writeValue(element, field)).join(",")}]`
    : writeValue(value, field);

function writeValue(value: unknown, field: DescField): string {
  if (field.message !== undefined) return writeMessage(value as object, field.message);
  if (field.enum !== undefined) {
    const known = field.enum.value[value as number];
    return JSON.stringify(known === undefined ? String(value) : wordOf(known));
  }
  return typeof value === "bigint" ? value.toString() : JSON.stringify(value);
}
