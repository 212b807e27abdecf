// The limits that fields of requests can have in all interfaces, and their check. The rows of methods give each
// field its limit, and the OpenAPI document states it. An error message names the field, its value and the limit. A
// 64-bit number that cannot be represented never matches an existing lease or token.

import { type FencingToken, fencingToken, type LeaseId, leaseId } from "../../actors/core/scalars.ts";
import type { Result } from "../../actors/formats/operations.ts";
import type { Settings } from "../../config/settings.ts";

/** The longest id, name or owner, in bytes of UTF-8. */
export const textBytesMax = 512;
/** The longest idempotency key, in bytes. */
export const idempotencyKeyBytesMax = 256;

/**
 * The limit of one field. A field that is absent has the value "", 0 or no elements, so one whose limit excludes that
 * is required.
 */
export type Limit =
  | NumberLimit
  | { readonly type: "text"; readonly bytesMin: 0 | 1; readonly bytesMax: number }
  | { readonly type: "list"; readonly max: number; readonly of: FieldLimits }
  /** A message, which may be absent. */
  | { readonly type: "message"; readonly of: FieldLimits }
  /** A list of names, which may be empty. */
  | { readonly type: "names"; readonly max: number }
  /** The `next_page_token` of an earlier page. */
  | { readonly type: "pageToken"; readonly pattern: RegExp }
  | { readonly type: "true" };

export interface NumberLimit {
  readonly type: "number";
  readonly min: number;
  readonly max: number;
}

/** By the field's name in the generated code. */
export type FieldLimits = Readonly<Record<string, Limit>>;

/** The names of a message's fields. The fields of a choice are named in `$case`. */
type FieldName<Message> = {
  [Name in keyof Message]-?: NonNullable<Message[Name]> extends { readonly $case: infer Case } ? Case : Name;
}[keyof Message];
export type LimitsOf<Message> = { readonly [Name in FieldName<Message> & string]?: Limit };

export const text = (bytesMin: 0 | 1, bytesMax: number): Limit => ({ type: "text", bytesMin, bytesMax });
export const number = (min: number, max: number): NumberLimit => ({ type: "number", min, max });

export const name = text(1, textBytesMax);
/** An optional name, prefix or owner. */
export const filter = text(0, textBytesMax);
export const metadata = text(0, 4096);
export const reason = text(1, 1024);
export const requestId = text(0, 128);
/** Leases, fencing tokens and revisions. */
export const id = number(1, Number.MAX_SAFE_INTEGER);
export const optionalId = number(0, Number.MAX_SAFE_INTEGER);
export const waitMs = number(0, 86_400_000);
export const lockDelayMs = number(0, 3_600_000);
export const permits = number(0, 1_000_000);
export const pageSize = number(0, 1_000);
/** The page size if the client gives none. */
export const pageDefault = 100;
export const pageAfterNumber: Limit = { type: "pageToken", pattern: /^[0-9]{0,16}$/ };
export const pageAfterName: Limit = { type: "pageToken", pattern: /^[A-Za-z0-9_-]{0,683}$/ };
export const pageAfterEdge: Limit = { type: "pageToken", pattern: /^([0-9]{1,16}-[0-9]{1,9})?$/ };

export const leaseTtl = ({ leaseMsMax }: Settings): NumberLimit => number(1_000, leaseMsMax);
export const lockTtl = ({ lockMsMin, lockMsMax }: Settings): NumberLimit =>
  number(Math.ceil(lockMsMin), Math.floor(lockMsMax));

/** The error message for the first field of `message` that is outside its limit; null if there is none. */
export function limitProblem(message: object, limits: FieldLimits): string | null {
  const error = limitError(message, limits);
  return error === null ? null : `invalid ${error}`;
}

/** The first field that is outside its limit, and what is wrong with it, for instance "ttl_ms: 200 (minimum 1000)". */
function limitError(message: object, limits: FieldLimits): string | null {
  // Every request passes here, so nothing is allocated.
  for (const property in message) {
    const given: unknown = message[property as keyof typeof message];
    const field = isChoice(given) ? given.$case : property;
    const value = isChoice(given) ? given.value : given;
    const limit = limits[field];
    const error = limit === undefined || value === undefined ? null : valueError(value, limit);
    if (error !== null) return `${field.replace(/[A-Z]/g, (char) => `_${char.toLowerCase()}`)}${error}`;
  }
  return null;
}

const isChoice = (value: unknown): value is { readonly $case: string; readonly value: unknown } =>
  typeof value === "object" && value !== null && "$case" in value;

/** What follows the name of the field: ": 200 (minimum 1000)", or "[1].permits: …" for an element of a list. */
function valueError(value: unknown, limit: Limit): string | null {
  if (limit.type === "list") return listError(value as readonly object[], limit);
  if (limit.type === "names") return namesError(value as readonly string[], limit.max);
  if (limit.type === "message") {
    const inner = limitError(value as object, limit.of);
    return inner === null ? null : `.${inner}`;
  }
  const error = scalarError(value, limit);
  return error === null ? null : `: ${error}`;
}

function scalarError(value: unknown, limit: Exclude<Limit, { type: "list" | "message" | "names" }>): string | null {
  switch (limit.type) {
    case "text":
      return textError(value as string, limit.bytesMin, limit.bytesMax);
    case "number":
      return numberError(value as number | bigint, limit);
    case "pageToken":
      return limit.pattern.test(value as string) ? null : "not the next_page_token of an earlier page";
    case "true":
      return value === true ? null : "must be true if it is given";
  }
}

function listError(values: readonly object[], { max, of: limits }: Extract<Limit, { type: "list" }>): string | null {
  if (values.length === 0) return `: missing (1 to ${max} elements)`;
  if (values.length > max) return `: ${values.length} elements (maximum ${max})`;
  for (const value of values) {
    const error = limitError(value, limits);
    if (error !== null) return `[${values.indexOf(value)}].${error}`;
  }
  return null;
}

function namesError(names: readonly string[], max: number): string | null {
  if (names.length > max) return `: ${names.length} elements (maximum ${max})`;
  for (const [index, each] of names.entries()) {
    const error = textError(each, 1, textBytesMax);
    if (error !== null) return `[${index}]: ${error}`;
  }
  return null;
}

/** A decoder replaces text that is not valid UTF-8 with half of a surrogate pair. */
const loneSurrogate = /\p{Surrogate}/u;

/** What is wrong with a text, for instance "600 bytes (maximum 512)". Null if nothing is. */
function textError(value: string, bytesMin: 0 | 1, bytesMax: number): string | null {
  if (value === "") return bytesMin === 0 ? null : `missing (1 to ${bytesMax} bytes of UTF-8)`;
  if (loneSurrogate.test(value)) return "not valid UTF-8";
  // A UTF-16 unit takes at most three bytes, so short texts need not be measured.
  const bytes = value.length * 3 <= bytesMax ? 0 : Buffer.byteLength(value);
  return bytes > bytesMax ? `${bytes} bytes (maximum ${bytesMax})` : null;
}

/** What is wrong with a number, for instance "200 (minimum 1000)". Null if nothing is. An absent number is 0. */
export function numberError(
  value: number | bigint,
  { min, max }: { readonly min: number | bigint; readonly max: number | bigint },
): string | null {
  // Most fields of most requests are 0, and comparing a bigint with a number is slow.
  const number = value === 0n ? 0 : value;
  if (number < min) return `${number === 0 ? "missing" : value} (minimum ${min})`;
  return number > max ? `${value} (maximum ${max})` : null;
}

/** Why `value` cannot be an id, a name or an owner; null if it can. `field` is its name in the .proto file. */
export function textProblem(field: string, value: string): string | null {
  const error = textError(value, 1, textBytesMax);
  return error === null ? null : `invalid ${field}: ${error}`;
}

/** Lies between the leases that clients open and the implicit ones, so no lease has this number. */
const noLease = 2 ** 52;
/** Converts a lease id. A number that no client's lease can have becomes `noLease`. */
export const leaseNamed = (value: bigint): LeaseId => leaseId(Math.min(Number(value), noLease));

/** Undoes `leaseNamed` in a result, so that its message and its audit line have the number that the client has sent. */
export function withNamedLease(result: Result, request: NamesLease): Result {
  if (result.type !== "leaseUnknown" || result.lease !== noLease) return result;
  return { ...result, lease: leaseId(Number(request.leaseId ?? request.under?.value ?? noLease)) };
}

interface NamesLease {
  readonly leaseId?: bigint;
  readonly under?: { readonly value: unknown };
}

/** Converts a fencing token. A number that cannot be a token becomes 0, which no grant has. */
export function tokenNamed(value: bigint): FencingToken {
  const token = Number(value);
  return fencingToken(token > 0 && Number.isSafeInteger(token) ? token : 0);
}

export const ttlSecondsMax = ({ leaseMsMax }: Settings): number => Math.floor(leaseMsMax / 1000);
