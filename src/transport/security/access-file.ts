// Parses the access file: which principals exist, how they prove their identity, and what they may do.
// docs/operate/SECURITY.md describes it.
//
// Likely mistakes, such as the prefix `billing/*`, cause warnings with their line numbers. `--check` also fails on a
// duplicate key, and on any encoding other than UTF-8, or UTF-16 with a byte order mark.

import { createHash } from "node:crypto";
import { createRequire } from "node:module";
import type { ErrorObject, JSONSchemaType } from "ajv";

import type { LocalQuotas, Principal, Quotas, Right } from "../../actors/formats/principals.ts";
import { isLoopback } from "../../config/addresses.ts";
import { outlineOf, parseJson } from "./json-text.ts";
import { looksLikeRevocation, readRevocation } from "./revocation-entries.ts";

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
  /** The common names of certificates that every port rejects, whatever other names they have. */
  readonly revoked: ReadonlySet<string>;
  /** For clients without credentials. Null: they are rejected. */
  readonly anonymous: Identity | null;
  readonly jwt: JwtIssuer | null;
  /** Equal for files that differ only in layout, order, and where a node finds the keys of the issuer. */
  readonly digest: string;
  /** Parts of the file that are lost, each with its line. Releases accepted such files, so only `--check` fails. */
  readonly faults: readonly string[];
  /** Entries that cannot match what they seem to, each with its line. */
  readonly warnings: readonly string[];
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
/** PowerShell writes hashes in capitals. */
const hashPattern = "^(sha|SHA)256:[0-9a-fA-F]{64}$";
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
          tokens: optionalList(hashPattern),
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

/**
 * How an entry of `tokens` begins that confirms the principal's other tokens after a rollback. No token with such a hash
 * can be found.
 */
export const confirmationPrefix = `sha256:${"0".repeat(32)}`;
export const isConfirmation = (hash: string): boolean => hash.startsWith(confirmationPrefix);

/** The name of clients without credentials. */
const anonymous = "anonymous";

/** Throws an error that names the wrong field. */
export function parseAccessFile(json: string): AccessRules {
  const file = parseJson(json);
  const { lines, repeated } = outlineOf(json);
  const { Ajv } = createRequire(import.meta.url)("ajv") as typeof import("ajv");
  const validate = new Ajv({ allErrors: true, verbose: true }).compile(schema as unknown as JSONSchemaType<AccessFile>);
  if (!validate(file)) throw new Error(problemsOf(validate.errors ?? [], lines));
  if (file.jwt !== undefined) checkKeySource(file.jwt);
  const rules = { certificates: new Map(), tokens: new Map(), subjects: new Map() };
  const revoked = new Set<string>();
  const principals: Identity[] = [];
  for (const [name, principal] of Object.entries(file.principals)) {
    if (name === anonymous) throw new Error(`principals.${name}: define clients without credentials as "anonymous"`);
    const identity = identityOf(name, principal);
    principals.push(identity);
    for (const kind of ["certificates", "tokens", "subjects"] as const) {
      for (const [index, written] of (principal[kind] ?? []).entries()) {
        if (looksLikeRevocation(written)) {
          const field = `principals.${name}.${kind}[${index}]`;
          const { commonName, problem } = readRevocation(kind, written);
          if (commonName === undefined) throw new Error(`${field}: ${problem} (line ${lines.get(field)})`);
          revoked.add(commonName);
          continue;
        }
        const proof = kind === "tokens" ? written.toLowerCase() : written;
        const other: Identity | undefined = rules[kind].get(proof);
        if (other !== undefined) throw new Error(`principals.${name}.${kind}: ${other.name} has ${proof} as well`);
        rules[kind].set(proof, identity);
      }
    }
  }
  const withoutCredentials = file.anonymous === undefined ? null : identityOf(anonymous, file.anonymous);
  return {
    ...rules,
    revoked,
    principals: withoutCredentials === null ? principals : [...principals, withoutCredentials],
    anonymous: withoutCredentials,
    jwt: file.jwt ?? null,
    digest: digestOf(file),
    faults: repeated,
    warnings: doubtsAbout(file).map(([field, doubt]) => `line ${lines.get(field)}: ${field} ${doubt}`),
  };
}

/** Nodes of different versions compare it, so it must stay the same for the same file. */
function digestOf({ jwt, ...file }: AccessFile): string {
  const content = { ...file, ...(jwt && { jwt: { issuer: jwt.issuer, audience: jwt.audience } }) };
  return createHash("sha256").update(sortedText(content)).digest("hex");
}

function sortedText(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const items = Array.isArray(value)
    ? value.map(sortedText)
    : Object.entries(value).map(([key, inner]) => `${key}:${sortedText(inner)}`);
  return `[${items.sort().join()}]`;
}

const lists = [...rights, "certificates", "tokens", "subjects"] as const;

/** What an entry of these lists looks like if it does not match what its author expects. */
const slips: readonly (readonly [lists: readonly string[], pattern: RegExp, doubt: string])[] = [
  [[...rights, "subjects"], /\*/, "contains *, which is no wildcard and matches only itself"],
  // A certificate can have the name *.example.com.
  [["certificates"], /(?!^\*\.)\*/, "contains *, which is no wildcard and matches only itself"],
  [["certificates"], /^(\/?CN ?=|DNS:|URI:)/, "must be the name alone, without CN=, DNS: or URI:"],
  [lists, /^\s|\s$/, "begins or ends with white space, which a name must have too"],
  [lists, /[\p{Cc}\p{Cf}\p{Cs}\uFFFD]/u, "contains an invisible or damaged character, which a name must have too"],
  [["tokens"], /:e3b0c44298fc1c149afbf4c8996fb924/i, "is the hash of an empty token, which no client can send"],
];

type Doubt = readonly [field: string, doubt: string];

function doubtsAbout({ principals, anonymous: ofAnonymous = {}, jwt }: AccessFile): Doubt[] {
  const inLists = (path: string, principal: PrincipalInFile): Doubt[] =>
    lists.flatMap((list) =>
      (principal[list] ?? []).flatMap((entry, index): Doubt[] => {
        const slip = slips.find(([where, pattern]) => where.includes(list) && pattern.test(entry));
        return slip === undefined ? [] : [[`${path}.${list}[${index}]`, slip[2]]];
      }),
    );
  const doubts = Object.entries(principals).flatMap(([name, principal]) => {
    const { certificates = [], tokens = [], subjects = [] } = principal;
    const path = `principals.${name}`;
    const found = inLists(path, principal);
    if (certificates.length + tokens.length + subjects.length === 0)
      found.push([path, "matches no client, because it has no certificates, tokens or subjects"]);
    if (subjects.length > 0 && jwt === undefined)
      found.push([`${path}.subjects`, "matches no client, because the file has no jwt"]);
    return found;
  });
  return [...doubts, ...inLists(anonymous, ofAnonymous)];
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
const problemsOf = (errors: readonly ErrorObject[], lines: ReadonlyMap<string, number>): string =>
  errors
    .filter(({ keyword }) => keyword !== "propertyNames")
    .slice(0, 10)
    .map((error) => describe(error, lines))
    .join("; ");

/** For instance `principals.billing.hold[0]: must be string (line 4)`. */
function describe(
  { instancePath, message, params, propertyName, parentSchema }: ErrorObject,
  lines: ReadonlyMap<string, number>,
): string {
  const path = instancePath
    .slice(1)
    .replace(/\/(\d+)(?=\/|$)/g, "[$1]")
    .replaceAll("/", ".");
  const { additionalProperty: unknown } = params as { readonly additionalProperty?: string };
  const field = [path, unknown ?? propertyName ?? ""].filter((part) => part !== "").join(".");
  const known = Object.keys(parentSchema?.properties ?? {}).join(", ");
  const rule =
    params.pattern === hashPattern
      ? "must be sha256: and 64 hexadecimal digits, as `lockmgr token` prints it"
      : message;
  const problem = unknown === undefined ? rule : `unknown field (the fields are: ${known})`;
  return `${field || "the file"}: ${problem}${lines.has(field) ? ` (line ${lines.get(field)})` : ""}`;
}
