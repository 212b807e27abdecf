// The binary encoding of everything that threads and nodes exchange and store. Each type has one row that lists its
// fields; the compiler checks that none is missing. Fields are written in the order of the row, without names or
// numbers. A kind is written as the number that its row states. What is stored or sent to other nodes never changes: a
// new kind takes an unused number, and is used from a new level on. The rows of operations, outcomes, records and
// messages are in src/actors, and `codecFor` derives their codecs.

import type { Field, Layout, Layouts, Variant } from "../../actors/formats/fields.ts";
import { measureBytes, Reader, Writer } from "./bytes.ts";
import { MalformedError, UnknownEntryError, UnknownKindError } from "./errors.ts";

/** Writes and reads the values of one type. */
export interface Codec<Value, Result = Value> {
  readonly shape: Shape;
  readonly write: (writer: Writer, value: Value) => void;
  readonly read: (reader: Reader) => Result;
}

/** What the values of a codec consist of. The test of the formats finds every row through it. */
export type Shape =
  | { readonly type: "integer" | "real" | "text" | "flag" | "blob" }
  | { readonly type: "constant"; readonly value: unknown }
  | { readonly type: "nullable" | "optional" | "added" | "list"; readonly of: Shape }
  | { readonly type: "record"; readonly fields: Readonly<Record<string, Shape>> }
  | { readonly type: "choice"; readonly kinds: Readonly<Record<string, Shape>> };

/** The codec of a field that may be absent. */
export interface OptionalCodec<Value, Result = Value> extends Codec<Value, Result> {
  readonly isOptional: true;
  readonly isAdded?: true;
  readonly tag?: number | undefined;
}

/** A term and an index differ only at compile time, so one codec reads all scalars of a representation. */
type ScalarCodec<Base> = Codec<Base, never>;

type FieldCodec<Value> = undefined extends Value ? OptionalCodec<Exclude<Value, undefined>> : Codec<Value>;
type Fields<Value> = { readonly [Name in keyof Value]-?: FieldCodec<Value[Name]> };

const scalar = <Base>(
  type: "integer" | "real" | "text",
  write: (writer: Writer, value: Base) => void,
  read: (reader: Reader) => Base,
) => ({ shape: { type }, write, read }) as ScalarCodec<Base>;

/** A count, an index, or a whole number of milliseconds. */
export const integer = scalar<number>(
  "integer",
  (writer, value) => writer.integer(value),
  (reader) => reader.integer(),
);
/** A span or a moment in milliseconds, which may have a fraction. */
export const real = scalar<number>(
  "real",
  (writer, value) => writer.real(value),
  (reader) => reader.real(),
);
export const text = scalar<string>(
  "text",
  (writer, value) => writer.text(value),
  (reader) => reader.text(),
);
/** A text that many values have in common, such as an owner. */
const commonText = scalar<string>("text", text.write, (reader) => reader.commonText());
export const flag: Codec<boolean> = {
  shape: { type: "flag" },
  write: (writer, value) => writer.byte(value ? 1 : 0),
  read: (reader) => reader.byte() !== 0,
};

export const blob: Codec<Uint8Array> = {
  shape: { type: "blob" },
  write: (writer, value) => {
    writer.integer(value.length);
    writer.copy(value);
  },
  // A copy, so that a stored value does not keep the whole message in memory.
  read: (reader) => {
    const length = reader.integer();
    const start = reader.skip(length);
    return new Uint8Array(reader.bytes.subarray(start, start + length));
  },
};

/** A value that is always the same, and takes no bytes. */
export const constant = <Value>(value: Value): Codec<Value> => ({
  shape: { type: "constant", value },
  write: () => undefined,
  read: () => value,
});

export const nullable = <Value, Result>(codec: Codec<Value, Result>): Codec<Value | null, Result | null> => ({
  shape: { type: "nullable", of: codec.shape },
  write: (writer, value) => {
    writer.byte(value === null ? 0 : 1);
    if (value !== null) codec.write(writer, value);
  },
  read: (reader) => (reader.byte() === 0 ? null : codec.read(reader)),
});

export const optional = <Value, Result>(codec: Codec<Value, Result>): OptionalCodec<Value, Result> => ({
  ...codec,
  shape: { type: "optional", of: codec.shape },
  isOptional: true,
});

/**
 * An optional field that a later level has added to a row. It takes no bytes if it is absent, so the row stays as it
 * was. Otherwise it begins with `addedMark`. The next field must be a `oneOf` or a `flag`, which never begin with this
 * byte. For a `oneOf`, older versions report an unknown kind. With a `tag`, it begins with that (see `Writer.tag`).
 */
export const added = <Value, Result>(codec: Codec<Value, Result>, tag?: number): OptionalCodec<Value, Result> => ({
  ...optional(codec),
  shape: { type: "added", of: codec.shape },
  isAdded: true,
  tag,
});
export const addedMark = 0xff;

export const list = <Value, Result>(codec: Codec<Value, Result>): Codec<readonly Value[], readonly Result[]> => ({
  shape: { type: "list", of: codec.shape },
  write: (writer, values) => {
    writer.integer(values.length);
    for (const value of values) codec.write(writer, value);
  },
  read: (reader) => {
    const length = reader.integer();
    if (length === 0) return [];
    // An empty array would grow to 17 elements, and many lists have one.
    const values = [codec.read(reader)];
    while (values.length < length) values.push(codec.read(reader));
    return values;
  },
});

/** Values that fill the rest of the bytes. */
export const sequence = <Value>(codec: Codec<Value>): Codec<readonly Value[]> => ({
  shape: { type: "list", of: codec.shape },
  write: (writer, values) => {
    for (const value of values) codec.write(writer, value);
  },
  read: (reader) => {
    const values: Value[] = [];
    while (!reader.isAtEnd) values.push(codec.read(reader));
    return values;
  },
});

/** An object with these fields. */
export function record<Value extends object>(fields: Fields<Value>): Codec<Value> {
  // Each thread uses only some records, and should start quickly. So the first use generates the functions.
  let isCompiled = false;
  const compiled = (): Codec<Value> => {
    if (!isCompiled) Object.assign(codec, compile(fields));
    isCompiled = true;
    return codec;
  };
  const codec: Codec<Value> = {
    shape: { type: "record", fields: mapValues(fields as Record<string, Codec<never, unknown>>, ({ shape }) => shape) },
    write: (writer, value) => compiled().write(writer, value),
    read: (reader) => compiled().read(reader),
  };
  return codec;
}

/** Generates the functions of a record, because a loop over the names of the fields would take twice the time. */
function compile<Value extends object>(fields: Fields<Value>): Omit<Codec<Value>, "shape"> {
  const codecs = Object.values(fields) as Partial<OptionalCodec<unknown>>[];
  const lines = Object.keys(fields).map((name, at) => {
    const [write, read] = [`codec${at}.write(writer, value.${name});`, `codec${at}.read(reader)`];
    if (!codecs[at]?.isOptional) return { write, read: `const field${at} = ${read};`, required: `${name}: field${at}` };
    const assign = `if (field${at} !== undefined) value.${name} = field${at};`;
    if (codecs[at].isAdded) {
      const { tag } = codecs[at];
      const [put, skip] =
        tag === undefined ? [`byte(${addedMark})`, `skipIf(${addedMark})`] : [`tag(${tag})`, `skipIfTag(${tag})`];
      return {
        write: `if (value.${name} !== undefined) { writer.${put}; ${write} }`,
        read: `const field${at} = reader.${skip} ? ${read} : undefined;`,
        optional: assign,
      };
    }
    return {
      write: `writer.byte(value.${name} === undefined ? 0 : 1); if (value.${name} !== undefined) ${write}`,
      read: `const field${at} = reader.byte() === 0 ? undefined : ${read};`,
      optional: assign,
    };
  });
  const all = (part: "write" | "read" | "required" | "optional", between = "\n"): string =>
    lines.flatMap((line) => (line as Record<string, string>)[part] ?? []).join(between);
  const body = `const [${codecs.map((_, at) => `codec${at}`).join()}] = codecs;
    const write = (writer, value) => { ${all("write")} };
    const read = (reader) => { ${all("read")} const value = { ${all("required", ", ")} }; ${all("optional")} return value; };
    return { write, read };`;
  return new Function("codecs", body)(codecs);
}

/** A kind's number on the wire, and what follows it. */
type Numbered<Rest> = readonly [number: number, rest: Rest];

type Variants = Readonly<Record<string, Variant | undefined>>;

/** The kinds of a type. Each is written as its number, followed by its own encoding. */
function choice<Value>(
  what: string,
  kinds: Readonly<Record<string, Numbered<Codec<unknown>>>>,
  kindOf: (value: Value) => string,
  variants: Variants = {},
): Codec<Value> {
  const codecs: Codec<unknown>[] = [];
  const numbers = new Map<string, { readonly plain: number; readonly variant: Variant | undefined }>();
  for (const [kind, [plain, codec]] of Object.entries(kinds)) {
    const variant = variants[kind];
    numbers.set(kind, { plain, variant });
    for (const number of variant === undefined ? [plain] : [plain, variant.number]) {
      if (!Number.isInteger(number) || number < 0 || number >= addedMark || codecs[number] !== undefined)
        throw new Error(`invalid number of ${what} "${kind}": ${number} (expected an unused one below ${addedMark})`);
      codecs[number] = codec;
    }
  }
  return {
    shape: { type: "choice", kinds: mapValues(kinds, ([, { shape }]) => shape) },
    write: (writer, value) => {
      const { plain, variant } = numbers.get(kindOf(value)) as { plain: number; variant: Variant | undefined };
      const isVariant = variant !== undefined && (value as Record<string, unknown>)[variant.field] !== undefined;
      const number = isVariant ? variant.number : plain;
      writer.byte(number);
      (codecs[number] as Codec<unknown>).write(writer, value);
    },
    read: (reader) => (codecs[reader.byte()] ?? unknownKind(what)).read(reader) as Value,
  };
}

/** One of a few constants, each with its number. */
export const oneOf = <Value extends string>(what: string, numbers: Readonly<Record<Value, number>>): Codec<Value> =>
  choice<Value>(
    what,
    mapValues(numbers, (number, value) => [number, constant<unknown>(value)] as const),
    (value) => value,
  );

/** For each `type` of a union, its other fields. */
export type KindFields<Value extends { readonly type: string }> = {
  readonly [Type in Value["type"]]: Fields<Omit<Extract<Value, { readonly type: Type }>, "type">>;
};
export type Kinds<Value extends { readonly type: string }> = {
  readonly [Type in Value["type"]]: Numbered<KindFields<Value>[Type]>;
};

/** One of several kinds of objects, which `type` distinguishes. */
export function union<Value extends { readonly type: string }>(
  what: string,
  kinds: Kinds<Value>,
  variants: Variants = {},
): Codec<Value> {
  const records = mapValues(
    kinds as Record<string, Numbered<object>>,
    ([number, fields], type) =>
      [number, record<object>({ type: constant(type), ...fields }) as Codec<unknown>] as const,
  );
  return choice<Value>(what, records, (value) => value.type, variants);
}

/** Bytes with a value for which `problem` returns a text are malformed. */
export const checked = <Value>(codec: Codec<Value>, problem: (value: Value) => string | null): Codec<Value> => ({
  shape: codec.shape,
  write: (writer, value) => codec.write(writer, value),
  read: (reader) => {
    const value = codec.read(reader);
    const found = problem(value);
    if (found !== null) throw new MalformedError(found);
    return value;
  },
});

/**
 * A value that stays encoded in threads that only pass it on. Raft never looks into commands, and storage never looks
 * into the records of the lock table. So both are encoded by one thread, and decoded by the one that needs them. In
 * between, the value is a string of bytes. The types do not show this, because no actor reads a sealed value.
 */
const sealed = <Value>(open: Codec<Value>): Codec<Value> => ({
  shape: open.shape,
  write: (writer, value) => (typeof value === "string" ? writer.copyMeasured(value) : writer.measured(open, value)),
  read: (reader) => {
    if (reader.isSealed) return reader.measured() as unknown as Value;
    reader.skip(measureBytes);
    return open.read(reader);
  },
});

/** The error for an unknown kind names the index, which is the first field. */
const logEntry = <Value>(plain: Codec<Value>): Codec<Value> => ({
  shape: plain.shape,
  write: (writer, value) => plain.write(writer, value),
  read: (reader) => {
    const start = reader.at;
    try {
      return plain.read(reader);
    } catch (error) {
      if (!(error instanceof UnknownKindError)) throw error;
      reader.at = start;
      throw new UnknownEntryError(`entry ${reader.integer()}: ${error.message}`);
    }
  },
});

/** The codec of a field that src/actors describes. */
export const codecFor = <Value>(field: Field<Value>) => derived(field) as FieldCodec<Value>;

/** A layout that several rows share has one codec. */
const derivedCodecs = new Map<Layout, Codec<unknown>>();

function derived(layout: Layout): Codec<unknown> {
  const codec = derivedCodecs.get(layout) ?? (derive(layout) as Codec<unknown>);
  derivedCodecs.set(layout, codec);
  return codec;
}

function derive(layout: Layout): Codec<never, unknown> {
  const each = (fields: Layouts) => mapValues(fields, derived);
  switch (layout.type) {
    case "integer":
    case "real":
    case "text":
    case "commonText":
    case "flag":
    case "blob":
      return { integer, real, text, commonText, flag, blob }[layout.type];
    case "true":
      return constant(true);
    case "nullable":
    case "optional":
    case "list":
      return { nullable, optional, list }[layout.type](derived(layout.of));
    case "added":
      return added(derived(layout.of), layout.tag);
    case "sealed":
    case "logEntry":
      return { sealed, logEntry }[layout.type](derived(layout.of));
    case "checked":
      return checked(derived(layout.of), layout.problem as (value: unknown) => string | null);
    case "record":
      return record<object>(each(layout.fields));
    case "oneOf":
      return oneOf(layout.what, layout.numbers);
    case "either": {
      const kinds = mapValues(
        layout.fields,
        ([number, of], name) => [number, derive({ type: "record", fields: { [name]: of } }) as Codec<unknown>] as const,
      );
      const names = Object.keys(kinds);
      return choice<object>(layout.what, kinds, (value) => names.find((name) => name in value) as string);
    }
    case "union":
      return union(
        layout.what,
        mapValues(layout.rows, ({ number, fields }) => [number, each(fields)] as const),
        mapValues(layout.rows, ({ variant }) => variant),
      );
  }
}

export function mapValues<From, To>(
  object: Readonly<Record<string, From>>,
  map: (value: From, key: string) => To,
): Record<string, To> {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(value, key)]));
}

function unknownKind(what: string): never {
  throw new UnknownKindError(`unknown kind of ${what}`);
}

const shared = new Writer();

/** The bytes of a single value. */
export function encode<Value>(codec: Codec<Value>, value: Value): Uint8Array<ArrayBuffer> {
  shared.append(codec, value);
  return shared.take();
}

/** Reads a value that takes all of `bytes`. `what` names it in errors. */
export function decode<Value>(codec: Codec<Value>, bytes: Uint8Array, what: string, isSealed = false): Value {
  const reader = new Reader(bytes, isSealed);
  try {
    const value = codec.read(reader);
    if (!reader.isAtEnd) throw new MalformedError("there are bytes after the end");
    return value;
  } catch (error) {
    if (error instanceof UnknownKindError) throw error;
    throw new MalformedError(`${what}: ${(error as Error).message}`, { cause: error });
  }
}
