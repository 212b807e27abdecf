// Identifies clients by their tokens or certificates, and applies the access file to them.

import { createHash } from "node:crypto";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { Logger } from "pino";
import type { Settings } from "../../config/settings.ts";
import { linesNotInUtf8, textFrom } from "../../system/text-files.ts";
import { type AccessRules, type Identity, identityOf, parseAccessFile } from "./access-file.ts";
import { type CurrentFiles, readCurrentFiles } from "./current-files.ts";
import { defaultFetchTimes, type FetchTimes, type IssuerKeys, type KeySource, openIssuerKeys } from "./issuer-keys.ts";
import { countUsable, hasValidClaims, type JwtKeys, noKeyWarning, parseKeys, verifyToken } from "./jwt.ts";
import { certificateNames, certificatesOf, revocationOf } from "./trust.ts";

/** The client of a call or of a stream. */
export interface Caller {
  readonly socket: Socket;
  /** The header `authorization`. */
  readonly authorization: string | undefined;
  /** Null if there is no access file, which permits everything. */
  readonly identity: Identity | null;
  /** Why the client must not do anything; null if it may. */
  readonly problem: string | null;
  /** When its credentials expire, in milliseconds since 1970. */
  readonly until: number;
  /** Present if the issuer may have a new key for the rejected token. Identifies the client again after a fetch. */
  readonly withNewKeys?: () => Promise<Caller>;
  /** Present if that fetch has failed. The token may be valid, so the client must not give up. */
  readonly isUndecided?: true;
}

export interface Access {
  readonly identify: (socket: Socket, authorization: string | undefined) => Caller;
  /** Whether the client still has the rights that it had when it was identified. */
  readonly isCurrent: (caller: Caller) => boolean;
  readonly onChange: (listener: () => void) => void;
  /** All principals of the current access file. */
  readonly principals: () => readonly Identity[];
  /** The same by the hashes of their tokens. */
  readonly tokens: () => AccessRules["tokens"];
  readonly revoked: () => AccessRules["revoked"];
  /** For the metrics: 1 while the access file is invalid, or while the keys of the issuer cannot be fetched. */
  readonly inspect: () => {
    readonly accessReloadFailed?: number;
    readonly keysReloadFailed?: number;
    readonly accessDigest?: string;
  };
  /** Reads the access file now. */
  readonly check: () => void;
  readonly stop: () => void;
}

type Identified = Pick<Caller, "identity" | "problem" | "until"> & { readonly needsKey?: true };
type Identifier = (socket: Socket, authorization: string | undefined) => Identified;

const forever = Number.POSITIVE_INFINITY;
const everyone: Identified = { identity: null, problem: null, until: forever };
const known = (identity: Identity, until = forever): Identified => ({ identity, problem: null, until });
const rejected = (problem: string): Identified => ({ identity: withoutRights, problem, until: forever });
const keysUnavailable = {
  problem: "this node has no key for the token, and cannot fetch the keys of its issuer now; try again",
  isUndecided: true,
} as const;

/** The identity of a client that is rejected. It has no rights. */
const withoutRights: Identity = identityOf("", {});

/** The access file with the keys that it names. */
interface Rules extends AccessRules {
  readonly keys: JwtKeys;
}

/** The errors of the JSON parser do not say which file they are about. */
function inFile<Value>(path: string, parse: (json: string) => Value, content: Buffer): Value {
  try {
    return parse(textFrom(content));
  } catch (error) {
    throw error instanceof SyntaxError ? new Error(`${path} is not valid JSON: ${error.message}`) : error;
  }
}

/** Throws a `StartError` if the access file is invalid. Keys at an address are not among its `keys`. */
export const readAccessFile = (accessFile: string, log: Logger): CurrentFiles<Rules> =>
  readCurrentFiles({
    parse: (read) => {
      const content = read(accessFile);
      const rules = inFile(accessFile, parseAccessFile, content);
      const path = rules.jwt?.keys;
      const keys = path === undefined ? [] : inFile(path, parseKeys, read(path));
      const undecoded = linesNotInUtf8(content).map((line) => `line ${line}: the text is not UTF-8; save it as UTF-8`);
      const ofKeys = path !== undefined && countUsable(keys) === 0 ? [`jwt.keys: ${noKeyWarning}`] : [];
      return { ...rules, keys, faults: [...undecoded, ...rules.faults], warnings: [...rules.warnings, ...ofKeys] };
    },
    setting: "ACCESS_FILE",
    log,
  });

/** Null if the keys are not fetched. */
export const keySourceOf = ({ jwt }: AccessRules): KeySource | null =>
  jwt?.keys_url === undefined ? null : { keys_url: jwt.keys_url, ca_file: jwt.ca_file, token_file: jwt.token_file };

/** Throws a `StartError` if the access file is invalid. */
export function openAccess(
  { accessFile }: Pick<Settings, "accessFile">,
  log: Logger,
  times: FetchTimes = defaultFetchTimes,
): Access {
  if (accessFile === null) {
    return {
      identify: (socket, authorization) => ({ socket, authorization, ...everyone }),
      isCurrent: () => true,
      onChange: () => undefined,
      principals: () => [],
      tokens: () => new Map(),
      revoked: () => new Set(),
      inspect: () => ({}),
      check: () => undefined,
      stop: () => undefined,
    };
  }
  const files = readAccessFile(accessFile, log);
  const listeners: (() => void)[] = [];
  let source: KeySource | null = null;
  let fetched: IssuerKeys | null = null;
  let current: Rules = files.value();
  let identify: Identifier;

  function update(): void {
    const rules = files.value();
    const next = keySourceOf(rules);
    const isSameIssuer = rules.jwt?.issuer === current.jwt?.issuer;
    if (!isSameIssuer || !isDeepStrictEqual(next, source)) {
      // A new address, which may be wrong, must not lock out the clients of the issuer.
      const former = isSameIssuer ? current.keys : [];
      fetched?.stop();
      source = next;
      fetched = next === null ? null : openIssuerKeys(next, { log, times, former, onChange: update });
    }
    current = { ...rules, keys: fetched?.keys() ?? rules.keys };
    identify = newIdentifier(current);
    for (const listener of listeners) listener();
  }

  async function withNewKeys(socket: Socket, authorization: string | undefined): Promise<Caller> {
    const isFetched = await fetched?.refresh();
    const { needsKey, ...identified } = identify(socket, authorization);
    return { socket, authorization, ...identified, ...(needsKey && !isFetched && keysUnavailable) };
  }

  function warn({ faults, warnings }: Rules): void {
    for (const reason of [...faults, ...warnings])
      log.warn({ setting: "ACCESS_FILE", reason }, "the access file may not mean what it seems to");
  }

  warn(current);
  files.onChange(warn);
  update();
  files.onChange(update);
  return {
    identify: (socket, authorization) => {
      const identified = identify(socket, authorization);
      const caller = { socket, authorization, ...identified };
      return identified.needsKey ? { ...caller, withNewKeys: () => withNewKeys(socket, authorization) } : caller;
    },
    isCurrent: ({ socket, authorization, identity }) =>
      JSON.stringify(identify(socket, authorization).identity) === JSON.stringify(identity),
    onChange: (listener) => void listeners.push(listener),
    principals: () => files.value().principals,
    tokens: () => files.value().tokens,
    revoked: () => files.value().revoked,
    inspect: () => ({
      accessDigest: current.digest,
      accessReloadFailed: Number(files.hasFailed()),
      ...(fetched !== null && { keysReloadFailed: Number(fetched.hasFailed()) }),
    }),
    check: files.check,
    stop: () => {
      files.stop();
      fetched?.stop();
    },
  };
}

export const bearerTokenIn = (authorization: string): string | undefined => /^Bearer +(\S+)$/i.exec(authorization)?.[1];

/** As the access file has it. */
export const tokenHashOf = (token: string): string => `sha256:${createHash("sha256").update(token).digest("hex")}`;

/** The maximum number of verified JSON Web Tokens that are kept, because verifying one takes long. */
const verifiedMax = 10_000;

/** Returns a function that identifies clients. It remembers what is expensive to find out. */
function newIdentifier(rules: Rules): Identifier {
  const certificates = new WeakMap<Socket, Identified>();
  const verified = new Map<string, Identified>();

  function byToken(token: string): Identified {
    const identity = rules.tokens.get(tokenHashOf(token));
    if (identity !== undefined) return known(identity);
    if (rules.jwt === null || token.split(".").length !== 3) return rejected("the token is unknown");
    const before = verified.get(token);
    if (before !== undefined && before.until > Date.now()) return before;
    const proved = verifyToken(token, rules.jwt, { keys: rules.keys, now: Date.now() });
    if (typeof proved === "string") {
      // Also after an invalid signature: an issuer can replace a key that has no id.
      const needsKey = rules.jwt.keys_url !== undefined && hasValidClaims(token, rules.jwt, Date.now());
      return { ...rejected(proved), ...(needsKey && { needsKey }) };
    }
    const subject = rules.subjects.get(proved.subject);
    if (subject === undefined) return rejected(`no principal has the subject ${JSON.stringify(proved.subject)}`);
    if (verified.size >= verifiedMax) verified.clear();
    const identified = known(subject, proved.expiresAt);
    verified.set(token, identified);
    return identified;
  }

  function byCertificate(socket: Socket): Identified {
    const names = certificateNames(socket);
    const revocation = names.length === 0 ? null : revocationOf(certificatesOf(socket), rules.revoked);
    if (revocation !== null) return rejected(revocation);
    for (const name of names) {
      const identity = rules.certificates.get(name);
      if (identity !== undefined) return known(identity);
    }
    if (rules.anonymous !== null) return known(rules.anonymous);
    if (certificatesOf(socket).length > 0 && names.length === 0)
      return rejected(`the client certificate is not trusted: ${(socket as TLSSocket).authorizationError}`);
    if (names.length === 0)
      return rejected("send a token as `authorization: Bearer …`, or a trusted client certificate");
    return rejected(`no principal has a certificate for ${names.join(", ")}`);
  }

  return (socket, authorization) => {
    if (authorization !== undefined) {
      const token = bearerTokenIn(authorization);
      return token === undefined ? rejected("the header authorization must be `Bearer` and a token") : byToken(token);
    }
    const before = certificates.get(socket);
    if (before !== undefined) return before;
    const identified = byCertificate(socket);
    certificates.set(socket, identified);
    return identified;
  };
}
