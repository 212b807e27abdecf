// The words in which operations, records and messages describe their fields. A field is plain data, and is written
// once: the compiler derives its type (`ValueOf`), src/host/codec its bytes, the lock table its hash, and the tests their
// values.

import type {
  FencingToken,
  Instant,
  LeaseId,
  LogIndex,
  Millis,
  NodeId,
  RegionId,
  RequestId,
  Term,
  WallTime,
} from "../core/scalars.ts";

/** What a field consists of. `what` names a choice in errors. */
export type Layout =
  | { readonly type: "integer" | "real" | "text" | "commonText" | "flag" | "true" | "blob" }
  | { readonly type: "nullable" | "optional" | "list" | "sealed" | "logEntry"; readonly of: Layout }
  | { readonly type: "added"; readonly of: Layout; readonly tag?: number }
  | { readonly type: "checked"; readonly of: Layout; readonly problem: (value: never) => string | null }
  | { readonly type: "record"; readonly fields: Layouts }
  | { readonly type: "oneOf"; readonly what: string; readonly numbers: Readonly<Record<string, number>> }
  | { readonly type: "either"; readonly what: string; readonly fields: Readonly<Record<string, Numbered<Layout>>> }
  | { readonly type: "union"; readonly what: string; readonly rows: Readonly<Record<string, Row>> };

export type Layouts = Readonly<Record<string, Layout>>;
type Numbered<Rest> = readonly [number: number, rest: Rest];

/** One kind of a union: its number in stored and sent bytes, and its fields in the order of these bytes. */
export interface Row<Fields = Layouts> {
  readonly number: number;
  readonly fields: Fields;
  readonly variant?: Variant;
}

/**
 * The number of a value that has this `tagged` field. An older version then reports an unknown kind, and asks for the
 * newer version. It would take the field itself for damage.
 */
export interface Variant {
  readonly field: string;
  readonly number: number;
}

/** A layout with the type of its values. `valueType` exists only for the compiler. */
export type Field<Value> = Layout & { readonly valueType: Value };

/** The type of a field's values. */
export type ValueOf<Described> = Described extends { readonly valueType: infer Value } ? Value : never;

/** The type of an object with these fields. A field that may be undefined is an optional property. */
export type ObjectOf<Fields> = {
  readonly [Name in keyof Fields as undefined extends ValueOf<Fields[Name]> ? never : Name]: ValueOf<Fields[Name]>;
} & {
  readonly [Name in keyof Fields as undefined extends ValueOf<Fields[Name]> ? Name : never]?: Exclude<
    ValueOf<Fields[Name]>,
    undefined
  >;
};

/**
 * The union of a table's rows: for each row, an object with the row's name as `type`, and with its fields. `Having`
 * selects rows, for instance `{ kind: "write" }`.
 */
export type UnionOf<Rows extends Readonly<Record<string, Row>>, Having = unknown> = {
  [Type in keyof Rows]: Rows[Type] extends Having ? { readonly type: Type } & ObjectOf<Rows[Type]["fields"]> : never;
}[keyof Rows];

/** The union of kinds that have no numbers: each has its name as `type`, and its fields. */
export type KindOf<Kinds> = { [Type in keyof Kinds]: { readonly type: Type } & ObjectOf<Kinds[Type]> }[keyof Kinds];

const field = <Value>(layout: Layout) => layout as Field<Value>;

/** A whole number that is not negative. */
export const integer = field<number>({ type: "integer" });
export const text = field<string>({ type: "text" });
/** A text that many values have in common, such as an owner. */
export const commonText = field<string>({ type: "commonText" });
export const flag = field<boolean>({ type: "flag" });
export const blob = field<Uint8Array>({ type: "blob" });
/** True or absent. */
export const mark = field<true | undefined>({ type: "optional", of: { type: "true" } });

export const lease = field<LeaseId>({ type: "integer" });
export const token = field<FencingToken>({ type: "integer" });
export const term = field<Term>({ type: "integer" });
export const index = field<LogIndex>({ type: "integer" });
/** Whole milliseconds. */
export const span = field<Millis>({ type: "integer" });
/** Milliseconds that a clock has measured, with a fraction. */
export const measuredSpan = field<Millis>({ type: "real" });
export const moment = field<Instant>({ type: "real" });
export const time = field<WallTime>({ type: "integer" });
export const measuredTime = field<WallTime>({ type: "real" });
export const request = field<RequestId>({ type: "text" });
export const node = field<NodeId>({ type: "text" });
export const region = field<RegionId>({ type: "text" });

export const nullable = <Value>(of: Field<Value>) => field<Value | null>({ type: "nullable", of });
export const optional = <Value>(of: Field<Value>) => field<Value | undefined>({ type: "optional", of });
/** An optional field that a later level has added to a row. The next field must be a `oneOf` or a `flag`. */
export const added = <Value>(of: Field<Value>) => field<Value | undefined>({ type: "added", of });
/**
 * As `added`, but it can precede any field of its row that is not a measured time. Fields whose bytes can follow each
 * other directly need different tags.
 */
export const tagged = <Value>(tag: number, of: Field<Value>) => field<Value | undefined>({ type: "added", of, tag });
/** True or absent. */
export const taggedMark = (tag: number) => tagged(tag, field<true>({ type: "true" }));
export const list = <Value>(of: Field<Value>) => field<readonly Value[]>({ type: "list", of });
export const record = <Fields extends Layouts>(fields: Fields) => field<ObjectOf<Fields>>({ type: "record", fields });

/** A value that stays encoded in threads that only pass it on. */
export const sealed = <Value extends object>(of: Field<Value>) => field<Value>({ type: "sealed", of });
/** A record that begins with its index, which the error names if it contains an unknown kind. */
export const logEntry = <Value>(of: Field<Value>) => field<Value>({ type: "logEntry", of });

/** Bytes with a value for which `problem` returns a text are malformed. */
export const checked = <Value>(of: Field<Value>, problem: (value: Value) => string | null) =>
  field<Value>({ type: "checked", of, problem });

/** One of a few words, each with its number. */
export const oneOf = <Numbers extends Readonly<Record<string, number>>>(what: string, numbers: Numbers) =>
  field<keyof Numbers>({ type: "oneOf", what, numbers });

/** An object with exactly one of these fields, each with its number. */
export const either = <Value>(what: string, fields: Readonly<Record<string, Numbered<Layout>>>) =>
  field<Value>({ type: "either", what, fields });

/** One of the rows of a table. */
export const union = <Value>(what: string, rows: Readonly<Record<string, Row>>) =>
  field<Value>({ type: "union", what, rows });

/** Kinds that never leave the process. Both sides run the same code, so a kind's position can be its number. */
export const kinds = <Kinds extends Readonly<Record<string, Layouts>>>(what: string, given: Kinds) =>
  union<KindOf<Kinds>>(
    what,
    Object.fromEntries(Object.entries(given).map(([type, fields], number) => [type, { number, fields }])),
  );
