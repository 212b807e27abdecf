// Decodes an HTTP request to a message of `lockmgr.v1`. Its fields come from the path and from the body (POST) or the
// query (GET, DELETE).

import { type DescField, ScalarType } from "@bufbuild/protobuf";
import { messageNamed, methodNamed } from "../descriptors.ts";
import { type DecodeError, isDecodeError, type Message, readMessage, readObject, type Schema } from "./message-json.ts";
import type { NativeRoute } from "./routes.ts";

/** The fields of a route's request. If the route is for a single lock, they include the fields of its demand. */
export function requestSchema({ call, single }: NativeRoute): Schema {
  const { input } = methodNamed(call);
  if (!single) return input;
  const others = input.fields.filter(({ name }) => name !== "demands");
  return { fields: [...messageNamed("lockmgr.v1.Demand").fields, ...others] };
}

/**
 * The parameters of a route's path, each with its field: `{name}` is the lock or the election. Null if the request has
 * none.
 */
export function pathFields(route: NativeRoute): ReadonlyMap<string, DescField | null> {
  const { fields } = requestSchema(route);
  const named = (parameter: string) => (parameter === "name" ? ["lock", "election"] : [parameter]);
  const parameters = [...route.path.matchAll(/\{(\w+)\}/g)].map(([, parameter = ""]) => parameter);
  return new Map(
    parameters.map((parameter) => [parameter, fields.find(({ name }) => named(parameter).includes(name)) ?? null]),
  );
}

/**
 * Whether the field is a fencing token, for which null and 0 are invalid. They are what a script has after a request
 * that was not granted. As an absent token, they would end the grants of others, or skip the check of a renewal.
 */
export const isToken = ({ name }: DescField): boolean => name === "token";

/** Returns the function that decodes the requests of a route. */
export function requestReader(route: NativeRoute) {
  const schema = requestSchema(route);
  const inPath = pathFields(route);
  const hasToken = schema.fields.some(isToken);
  const lists = schema.fields.filter(({ fieldKind }) => fieldKind === "list");
  const repeatable = new Set(lists.flatMap(({ name, localName }) => [name, localName]));
  return (parameters: Record<string, string>, query: string, body: Uint8Array | undefined): Message | DecodeError => {
    const given = readGiven(route, readQuery(query, repeatable), body);
    if (typeof given === "string") return { problem: given };
    const named: Record<string, string> = {};
    for (const [parameter, field] of inPath) {
      if (field === null) continue;
      if (field.name in given) return { problem: `${field.name} must be in the path only` };
      named[field.name] = parameters[parameter] ?? "";
    }
    const message = readMessage(
      { ...fromUrl(named, schema), ...(route.verb === "POST" ? given : fromUrl(given, schema)) },
      schema,
    );
    if (isDecodeError(message)) return message;
    if (hasToken && "token" in given && !message.token)
      return { problem: `invalid token: ${given.token} (minimum 1); send the token of a grant` };
    return route.single ? withDemands(message) : message;
  };
}

/** The fields in the body or the query, depending on the route. Returns an error message if they cannot be decoded. */
function readGiven({ verb }: NativeRoute, inQuery: object | string, body: Uint8Array | undefined): object | string {
  if (typeof inQuery === "string") return inQuery;
  const inBody = readObject(body);
  if (typeof inBody === "string") return inBody;
  const [read, other, place] = verb === "POST" ? [inBody, inQuery, "body"] : [inQuery, inBody, "query"];
  const [stray] = Object.keys(other);
  return stray === undefined ? read : `${JSON.stringify(stray.slice(0, 100))} must be in the ${place}`;
}

/**
 * The parameters of a query, by name. A `repeatable` one is a list, given once for each element. Returns an error
 * message if they cannot be decoded.
 */
function readQuery(query: string, repeatable: ReadonlySet<string>): object | string {
  const given: Record<string, string | string[]> = Object.create(null);
  for (const part of query.replaceAll("+", " ").split("&")) {
    if (part === "") continue;
    const [name, ...value] = part.split("=").map(percentDecoded);
    if (name == null || value.includes(null)) return "the query is not valid percent-encoded UTF-8";
    const [before, text] = [given[name], value.join("=")];
    if (before === undefined) given[name] = repeatable.has(name) ? [text] : text;
    else if (Array.isArray(before)) before.push(text);
    else return `${JSON.stringify(name.slice(0, 100))} is given twice in the query`;
  }
  return given;
}

/** Null if the text is not valid percent-encoded UTF-8. */
export function percentDecoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}

/** Converts values from the path or the query to the types that they have in JSON. */
function fromUrl(values: object, { fields }: Schema): object {
  const isLiteral = (name: string, text: string | readonly string[]): boolean =>
    typeof text === "string" &&
    /^(?:true|false|-?(?:0|[1-9]\d*)(?:\.\d+)?)$/.test(text) &&
    fields.some((field) => [field.name, field.localName].includes(name) && field.scalar !== ScalarType.STRING);
  return Object.fromEntries(
    Object.entries(values).map(([name, text]) => [name, isLiteral(name, text) ? JSON.parse(text) : text]),
  );
}

/** Converts a request for a single lock to one with a list of demands. */
function withDemands({ lock, mode, permits, limit, ...others }: Message): Message {
  return { demands: [{ lock, mode, permits, limit }], ...others };
}
