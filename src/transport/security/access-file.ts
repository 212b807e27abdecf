// Parses the access file: which principals exist, how they prove their identity, and what they may do.
// docs/operate/SECURITY.md describes it.

import { createRequire } from "node:module";
import type { ErrorObject, JSONSchemaType } from "ajv";

import type { LocalQuotas, Principal, Quotas, Right } from "../../actors/formats/principals.ts";
import { isLoopback } from "../../config/addresses.ts";

/** Each right includes the ones before it. */
export const rights = ["see", "hold", "manage"] as const;

/** A principal and its rights. */
export interface Identity {
  readonly name: string;
  /** For each right, the prefixes of the locks for which the principal has it. */
  readonly may: Readonly<Record<Right, readonly string[]>>;
  /** What the lock table must know about it in most requests. */
  readonly principal: Principal;
  readonly quotas: LocalQuotas;
}

/** Absent: no limit. */
interface Limits extends Quotas {
  readonly watches?: number;
  readonly per_second?: number;
}

/** An issuer of JSON Web Tokens, such as Kubernetes. */
export interface JwtIssuer {
  readonly issuer: string;
  readonly audience: string;
  /** The path of a file with its public keys (a JSON Web Key Set). Either this or `keys_url` is present. */
  readonly keys?: string;
  /** Where the issuer publishes them. */
  readonly keys_url?: string;
  /** The authorities of that address. Absent: those that Node.js trusts. */
  readonly ca_file?: string;
  /** A bearer token for that address. */
  readonly token_file?: string;
}

export interface AccessRules {
  /** All principals, including `anonymous`. */
  readonly principals: readonly Identity[];
  /** By the names in client certificates, the hashes of tokens, and the subjects of JSON Web Tokens. */
  readonly certificates: ReadonlyMap<string, Identity>;
  readonly tokens: ReadonlyMap<string, Identity>;
  readonly subjects: ReadonlyMap<string, Identity>;
  /** For clients without credentials. Null: they are rejected. */
  readonly anonymous: Identity | null;
  readonly jwt: JwtIssuer | null;
}

interface RightsInFile extends Partial<Record<Right, string[]>> {
  limits?: Limits;
}
interface PrincipalInFile extends RightsInFile {
  certificates?: string[];
  tokens?: string[];
  subjects?: string[];
}
interface AccessFile {
  principals: Record<string, PrincipalInFile>;
  anonymous?: RightsInFile;
  jwt?: JwtIssuer;
}

const optionalList = (pattern = "") => ({ type: "array", items: { type: "string", maxLength: 512, pattern } }) as const;
const limit = { type: "integer", minimum: 1 } as const;
/** With less, a few locks would use it up. */
const bytesLimit = { type: "integer", minimum: 16_384 } as const;
const limits = {
  type: "object",
  properties: { bytes: bytesLimit, leases: limit, locks: limit, waiting: limit, watches: limit, per_second: limit },
  additionalProperties: false,
} as const;
const ofRights = { see: optionalList(), hold: optionalList(), manage: optionalList(), limits };
const name = { type: "string", minLength: 1 } as const;

const schema = {
  type: "object",
  properties: {
    principals: {
      type: "object",
      propertyNames: { pattern: "^[A-Za-z0-9._-]{1,64}$" },
      additionalProperties: {
        type: "object",
        properties: {
          ...ofRights,
          certificates: optionalList("."),
          tokens: optionalList("^sha256:[0-9a-f]{64}$"),
          subjects: optionalList("."),
        },
        additionalProperties: false,
      },
      required: [],
    },
    anonymous: { type: "object", properties: ofRights, additionalProperties: false },
    jwt: {
      type: "object",
      properties: { issuer: name, audience: name, keys: name, keys_url: name, ca_file: name, token_file: name },
      required: ["issuer", "audience"],
      additionalProperties: false,
    },
  },
  required: ["principals"],
  additionalProperties: false,
} as const satisfies object;

/** The name of clients without credentials. */
const anonymous = "anonymous";

/** Throws an error that names the wrong field. */
export function parseAccessFile(json: string): AccessRules {
  const file: unknown = JSON.parse(json);
  const { Ajv } = createRequire(import.meta.url)("ajv") as typeof import("ajv");
  const validate = new Ajv({ allErrors: true, verbose: true }).compile(schema as unknown as JSONSchemaType<AccessFile>);
  if (!validate(file)) throw new Error(problemsOf(validate.errors ?? []));
  if (file.jwt !== undefined) checkKeySource(file.jwt);
  const rules = { certificates: new Map(), tokens: new Map(), subjects: new Map() };
  const principals: Identity[] = [];
  for (const [name, principal] of Object.entries(file.principals)) {
    if (name === anonymous) throw new Error(`principals.${name}: define clients without credentials as "anonymous"`);
    const identity = identityOf(name, principal);
    principals.push(identity);
    for (const kind of ["certificates", "tokens", "subjects"] as const) {
      for (const proof of principal[kind] ?? []) {
        const other: Identity | undefined = rules[kind].get(proof);
        if (other !== undefined) throw new Error(`principals.${name}.${kind}: ${other.name} has ${proof} as well`);
        rules[kind].set(proof, identity);
      }
    }
  }
  const withoutCredentials = file.anonymous === undefined ? null : identityOf(anonymous, file.anonymous);
  return {
    ...rules,
    principals: withoutCredentials === null ? principals : [...principals, withoutCredentials],
    anonymous: withoutCredentials,
    jwt: file.jwt ?? null,
  };
}

function checkKeySource({ keys, keys_url: address, ca_file, token_file }: JwtIssuer): void {
  if ((keys === undefined) === (address === undefined))
    throw new Error("jwt: must have required property 'keys' or 'keys_url', and not both");
  if (address === undefined) {
    if ((ca_file ?? token_file) !== undefined) throw new Error("jwt: ca_file and token_file need keys_url");
    return;
  }
  const url = URL.canParse(address) ? new URL(address) : null;
  const isLocal = url?.protocol === "http:" && isLoopback(url.hostname.replace(/^\[|\]$/g, ""));
  if (url === null || !(url.protocol === "https:" || isLocal))
    throw new Error("jwt.keys_url: must be a URL with https://, or with http:// and a loopback host");
  // The address appears in the log.
  if (url.username + url.password !== "") throw new Error("jwt.keys_url: must not contain credentials; use token_file");
}

export function identityOf(name: string, { see = [], hold = [], manage = [], limits = {} }: RightsInFile): Identity {
  // Messages cannot carry larger numbers.
  const bounded: Limits = Object.fromEntries(
    Object.entries(limits).map(([key, most]) => [key, Math.min(most, Number.MAX_SAFE_INTEGER)]),
  );
  const { watches = null, per_second: perSecond = null, ...quotas } = bounded;
  return {
    name,
    may: { see: [...see, ...hold, ...manage], hold: [...hold, ...manage], manage },
    principal: { name, holds: [...hold, ...manage], manages: [], quotas },
    quotas: { principal: name, watches, perSecond },
  };
}

/** The first problems. An invalid name of a principal is reported twice, the second time without its cause. */
const problemsOf = (errors: readonly ErrorObject[]): string =>
  errors
    .filter(({ keyword }) => keyword !== "propertyNames")
    .slice(0, 10)
    .map(describe)
    .join("; ");

/** For instance `principals.billing.hold[0]: must be string`. */
function describe({ instancePath, message, params, propertyName, parentSchema }: ErrorObject): string {
  const path = instancePath
    .slice(1)
    .replace(/\/(\d+)(?=\/|$)/g, "[$1]")
    .replaceAll("/", ".");
  const { additionalProperty: unknown } = params as { readonly additionalProperty?: string };
  const field = [path, unknown ?? propertyName ?? ""].filter((part) => part !== "").join(".");
  const known = Object.keys(parentSchema?.properties ?? {}).join(", ");
  return `${field || "the file"}: ${unknown === undefined ? message : `unknown field (the fields are: ${known})`}`;
}
