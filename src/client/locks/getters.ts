// Own getters for objects that are created for each lock. V8 allocates a getter that is a new function in its old
// generation, so all that the function refers to would outlive the lock until the next full collection. These getters
// are the same functions for all objects, and find those of one object under a symbol.

const readsKey = Symbol("reads");

type Reads<Values> = { readonly [Name in keyof Values]: () => Values[Name] };

/** `writable` stands for a plain property whose value is created late: an assignment replaces the getter. */
type Access = "readonly" | "writable";

/** Returns a function that gives `target` an enumerable getter for each of these names. */
export function gettersFor<Values>(
  names: Readonly<Record<keyof Values, Access>>,
): <Target extends object>(target: Target, reads: Reads<Values>) => Target & Values {
  const getters = (Object.keys(names) as (keyof Values)[]).map((name) => {
    function get(this: { readonly [readsKey]: Reads<Values> }): unknown {
      return this[readsKey][name]();
    }
    function set(this: object, value: unknown): void {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
    }
    return {
      name,
      descriptor: { get, ...(names[name] === "writable" && { set }), enumerable: true, configurable: true },
    };
  });
  return (target, reads) => {
    // A proxy may only wrap the value of a configurable property.
    Object.defineProperty(target, readsKey, { value: reads, configurable: true });
    for (const { name, descriptor } of getters) Object.defineProperty(target, name, descriptor);
    return target as typeof target & Values;
  };
}
