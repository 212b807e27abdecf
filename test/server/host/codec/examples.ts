// Derives examples from the shape of a codec: one for every kind and every added field that can be reached from it.
// All optional fields are present and neighbouring fields differ, so the bytes of an example show the whole row.

import type { Shape } from "../../../../src/host/codec/schema.ts";

/** Where in the value the example differs from the plain one, and the value. */
export type Example = readonly [path: string, value: unknown];

/** Returns a function that yields the examples of a shape. A part that several shapes share is varied only once. */
export function newExamples(): (shape: Shape) => Example[] {
  const varied = new Set<Shape>();
  let count = 0;

  /** The first kind of each choice, without added fields. */
  function plain(shape: Shape): unknown {
    switch (shape.type) {
      case "integer":
        // Above 127, so that it does not look like a flag or a kind. Later fields are larger, as some rows demand.
        return 200 + count++;
      case "real":
        return 0.5 + count++;
      case "text":
        return `t${count++}`;
      case "flag":
        return count++ % 2 === 0;
      case "blob":
        return Buffer.from(`b${count++}`);
      case "constant":
        return shape.value;
      case "nullable":
      case "optional":
        return plain(shape.of);
      case "added":
        return undefined;
      case "list":
        return [plain(shape.of)];
      case "record":
        return Object.fromEntries(
          Object.entries(shape.fields)
            .map(([name, field]) => [name, plain(field)])
            .filter(([, value]) => value !== undefined),
        );
      case "choice":
        return plain(Object.values(shape.kinds)[0] as Shape);
    }
  }

  function variants(shape: Shape): Example[] {
    if (varied.has(shape)) return [];
    varied.add(shape);
    switch (shape.type) {
      case "nullable":
      case "optional":
        return variants(shape.of);
      case "added":
        return all(shape.of);
      case "list":
        return variants(shape.of).map(([path, value]) => [path, [value]]);
      case "record":
        return Object.entries(shape.fields).flatMap(([name, field]) =>
          variants(field).map(
            ([path, value]): Example => [`.${name}${path}`, { ...(plain(shape) as object), [name]: value }],
          ),
        );
      case "choice":
        return Object.entries(shape.kinds).flatMap(([name, kind]) =>
          all(kind).map(([path, value]): Example => [`(${name})${path}`, value]),
        );
      default:
        return [];
    }
  }

  const all = (shape: Shape): Example[] => [["", plain(shape)], ...variants(shape)];
  return all;
}
