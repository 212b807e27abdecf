// Types that compare a type of a release with today's. Assignability alone misses a lost optional property, and a
// method whose parameter has become narrower, so these types look at every path and at every list of arguments.

type Callable = (...args: never[]) => unknown;

/** The arguments and the result of each overload of a function, for up to three overloads. */
type Overloads<F> = F extends {
  (...args: infer A1): infer R1;
  (...args: infer A2): infer R2;
  (...args: infer A3): infer R3;
}
  ? [A1, R1] | [A2, R2] | [A3, R3]
  : never;

/** Types of the platform, which are the same for both builds. */
type Opaque = AbortSignal | Date | Uint8Array;

/** Every path into a type, such as `.cancel(0).name`, and the literal values at its ends. */
export type Paths<T, Path extends string = "", Depth extends unknown[] = []> = Depth["length"] extends 8
  ? Path
  : Path | Inside<T, Path, [...Depth, 0]>;

type Inside<T, Path extends string, Depth extends unknown[]> = T extends Opaque
  ? never
  : T extends string | number | boolean | null
    ? `${Path} = ${string extends T ? "string" : number extends T ? "number" : T}`
    : T extends Promise<infer Element> | AsyncIterable<infer Element> | readonly (infer Element)[]
      ? Paths<Element, `${Path}[]`, Depth>
      : T extends Callable
        ? InsideCall<Overloads<T>, Path, Depth>
        : T extends object
          ? { [Key in keyof T & string]: string extends Key ? never : Paths<T[Key], `${Path}.${Key}`, Depth> }[keyof T &
              string]
          : never;

type InsideCall<Call, Path extends string, Depth extends unknown[]> = Call extends [infer Args, infer Result]
  ?
      | Paths<Result, `${Path}()`, Depth>
      | { [Index in keyof Args & `${number}`]: Paths<Args[Index], `${Path}(${Index})`, Depth> }[keyof Args &
          `${number}`]
  : never;

/** The paths of `Old` that `New` lacks. */
export type Lost<Old, New> = Exclude<Paths<Old>, Paths<New>>;

/** The names of the functions and methods of `Old` whose arguments `New` does not accept. */
export type Narrowed<Old, New> = {
  [Key in keyof Old & keyof New]: Old[Key] extends Callable
    ? Overloads<Old[Key]>[0] extends Overloads<New[Key]>[0]
      ? never
      : Key
    : never;
}[keyof Old & keyof New];

/** Compiles only if `T` is empty. The error shows what it contains. */
export type None<T extends never> = T;
