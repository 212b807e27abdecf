// Formats a message as one line of a trace: its type, then its fields as `name:value`. A log position is written as
// index/term: 2/1 is the entry at index 2, of term 1.

import type { Entry, RaftToStorage, SnapshotSlice } from "../../../src/actors/core/messages.ts";
import { implicitLeaseToken, type LeaseId } from "../../../src/actors/core/scalars.ts";

type Fields = Readonly<Record<string, unknown>>;

const spans: ReadonlySet<string> = new Set(["ttl", "remaining", "span"]);
/** Fields that do not help to follow a trace. */
const omitted: ReadonlySet<string> = new Set(
  "type requestedAt grantedAt bytes checksum digest replacements attempt budget committedAtArrival".split(" "),
);

const spanText = (ms: number): string => (ms > 0 && ms % 1000 === 0 ? `${ms / 1000}s` : `${Math.round(ms)}ms`);

/** The id of an implicit lease is a large number that is derived from its token. */
const leaseText = (lease: LeaseId): string => {
  const token = implicitLeaseToken(lease);
  return token === null ? `${lease}` : `implicit-${token}`;
};

const isFields = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function valueText(value: unknown, name: string): string {
  if (value === null || value === undefined) return "none";
  if (Array.isArray(value)) return `[${value.map((each) => (isFields(each) ? messageText(each) : each)).join("; ")}]`;
  if (isFields(value)) {
    const isPosition = Object.keys(value).length === 2 && "index" in value && "term" in value;
    return isPosition ? `${value.index}/${value.term}` : `(${messageText(value)})`;
  }
  if (typeof value === "number" && name === "lease") return leaseText(value as LeaseId);
  return typeof value === "number" && spans.has(name) ? spanText(value) : String(value);
}

/** `lastIndex` and `lastTerm` become `last:index/term`. Empty lists are omitted. */
function fieldText([name, value]: [string, unknown], fields: Fields): string[] {
  if (omitted.has(name) || (Array.isArray(value) && value.length === 0)) return [];
  const [, position, part] = /^(\w+)(Index|Term)$/.exec(name) ?? [];
  if (position !== undefined && `${position}Index` in fields && `${position}Term` in fields) {
    return part === "Term" ? [] : [`${position}:${value}/${fields[`${position}Term`]}`];
  }
  return [name === fields.type ? valueText(value, name) : `${name}:${valueText(value, name)}`];
}

function fieldsText(fields: Fields): string {
  const type = typeof fields.type === "string" ? [fields.type] : [];
  return [...type, ...Object.entries(fields).flatMap((field) => fieldText(field, fields))].join(" ");
}

function appendText({ hardState, entries, release }: Extract<RaftToStorage, { type: "append" }>): string {
  const changes = fieldsText({ type: "append", ...(hardState === null ? {} : { hardState }), entries });
  const released = release.map(({ to, message }) => `; once durable, send to ${to}: ${messageText(message)}`);
  return changes + released.join("");
}

/** Lists the locks of a part of the lock table and counts its other records. */
function sliceText({ type, slice }: { readonly type: string; readonly slice: SnapshotSlice }): string {
  const { position, last, counters, records } = slice;
  const { leases, locks, outcomes, ended } = records;
  const { fencingToken, leaseId } = counters;
  return fieldsText({
    type,
    snapshot: position,
    slice: slice.slice,
    last,
    fencingToken,
    leaseId,
    locks: locks.map(({ lock, owner, token }) => ({ lock, owner, token })),
    leases: leases.length,
    outcomes: outcomes.length,
    ended: ended.length,
  });
}

/** Messages that are shorter or clearer in a format of their own. */
const formats: Readonly<Record<string, (message: never) => string>> = {
  append: appendText,
  appendResponse: ({ matchIndex, conflictIndex, conflictTerm, ...rest }: Fields) =>
    fieldsText({ ...rest, ...(matchIndex === null ? { conflictIndex, conflictTerm } : { matchIndex }) }),
  request: ({ operation }: Fields) => `request ${messageText(operation as Fields)}`,
  restore: sliceText,
  snapshotTaken: sliceText,
  write: ({ write, requestId }: { write: Fields; requestId: string }) => `${fieldsText(write)} [${requestId}]`,
};

export function messageText(message: object): string {
  if ("command" in message) {
    const { index, term, command } = message as Entry;
    return `${index}/${term} ${messageText(command)}`;
  }
  const fields = message as Fields;
  return (formats[fields.type as string] ?? fieldsText)(fields as never);
}
