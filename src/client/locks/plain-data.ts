// Whether the value of a function is plain data, which cannot hide work that has yet to run (G7). An object with a method
// may be a lazy query or an Observable, and nothing tells these from a row of an ORM. The check runs no code of the value.

import { types } from "node:util";

/** The prototype that the language gives this kind of object, from any realm: Jest runs its tests in another one. */
function hasBuiltInPrototype(value: object, ownMember: string): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null) return true;
  const member = Object.getOwnPropertyDescriptor(prototype, ownMember);
  return member !== undefined && !member.enumerable && depthOf(prototype) === (ownMember === "isPrototypeOf" ? 0 : 1);
}

function depthOf(value: object): number {
  const prototype: object | null = Object.getPrototypeOf(value);
  return prototype === null ? 0 : 1 + depthOf(prototype);
}

/** Null unless the object is plain. A getter is a part like a method. */
function partsOf(value: object): unknown[] | null {
  if (types.isProxy(value)) return null;
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value) || types.isDate(value)) return [];
  const isMapOrSet = types.isMap(value) || types.isSet(value);
  if (!hasBuiltInPrototype(value, Array.isArray(value) ? "push" : isMapOrSet ? "has" : "isPrototypeOf")) return null;
  const parts = Reflect.ownKeys(value).map((key) => {
    const property = Object.getOwnPropertyDescriptor(value, key);
    return property?.get ?? property?.value;
  });
  if (types.isMap(value)) return [...parts, ...Map.prototype.keys.call(value), ...Map.prototype.values.call(value)];
  return types.isSet(value) ? [...parts, ...Set.prototype.values.call(value)] : parts;
}

/** Listing the keys of an array needs ten times its memory, which could end the process. */
const lengthMax = 1_000_000;

const isLongArray = (value: object): boolean =>
  !types.isProxy(value) && Array.isArray(value) && value.length > lengthMax;

function describe(value: object): string {
  if (types.isProxy(value)) return "a Proxy";
  const own = (owner: unknown, key: string): unknown => Object.getOwnPropertyDescriptor(owner ?? {}, key)?.value;
  const name = own(own(Object.getPrototypeOf(value), "constructor"), "name");
  return typeof name === "string" && name !== "" ? `an instance of ${name}` : "an object with a prototype";
}

/** Describes the first part of the values that is neither plain data nor in `work`. */
export function opaquePartOf(values: readonly unknown[], work: Iterable<object>): string | undefined {
  try {
    return search(values, work);
  } catch (error) {
    // For example, the engine lists only some million keys. That is no failure of the function.
    return `a value that cannot be read (${error instanceof Error ? error.name : typeof error})`;
  }
}

function search(values: readonly unknown[], work: Iterable<object>): string | undefined {
  const seen = new Set(work);
  const left = [...values];
  while (left.length > 0) {
    const value = left.pop();
    if (typeof value === "function") return "a function or a getter";
    if (typeof value !== "object" || value === null || seen.has(value)) continue;
    seen.add(value);
    if (isLongArray(value)) return `an array of more than ${lengthMax} elements`;
    const parts = partsOf(value);
    if (parts === null) return describe(value);
    for (const part of parts) left.push(part);
  }
  return undefined;
}
