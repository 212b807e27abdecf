// Verifies JSON Web Tokens (RFC 7519) of one issuer, such as the service account tokens of Kubernetes. Only signatures
// with public keys are accepted, and the key decides which algorithms fit.
//
// A call is accepted before its bytes are read, so tokens are verified synchronously. `fast-jwt` does that for all ten
// algorithms: `jose` is asynchronous, and `jsonwebtoken` lacks EdDSA. A token with an unknown key waits for a fetch
// that begins after it has arrived. So UNAUTHENTICATED is final, and a failed fetch gives UNAVAILABLE, after which
// clients try another node.

import { constants, createPublicKey, verify, type webcrypto } from "node:crypto";
import { createRequire } from "node:module";
import type * as FastJwt from "fast-jwt";
import type { JwtIssuer } from "./access-file.ts";
import { parseJson } from "./json-text.ts";

type Fields = Readonly<Record<string, unknown>>;

type Issuer = Pick<JwtIssuer, "issuer" | "audience">;

interface JwtKey {
  /** "" if it has none. Several keys may have the same (RFC 7517 §4.5). */
  readonly id: unknown;
  /** Empty if no supported algorithm fits the key. */
  readonly algorithms: readonly unknown[];
  /** Returns the claims of a token. Throws an error if its signature is invalid. */
  readonly verify: (token: string, alg: string) => Fields;
}

type Jwk = webcrypto.JsonWebKey & { readonly kid?: string };

/** The public keys of an issuer that are for signatures. */
export type JwtKeys = readonly JwtKey[];

/** Throws an error if the text is not a JSON Web Key Set, or if it has keys and none of them can be read. */
export function parseKeys(json: string): JwtKeys {
  const { keys } = { ...(parseJson(json) as Fields) };
  if (!Array.isArray(keys)) throw new Error("jwt.keys: not a JSON Web Key Set: it has no list `keys`");
  const understood = keys.flatMap((jwk: Jwk) => {
    try {
      return isForEncryption(jwk) ? null : keyOf(jwk);
    } catch {
      // RFC 7517 §5: a key that is not understood is skipped.
      return [];
    }
  });
  if (keys.length > 0 && understood.length === 0)
    throw new Error("jwt.keys: not a JSON Web Key Set with a key of a known type");
  return understood.filter((key) => key !== null);
}

/** RFC 7517 §4.2 and §4.3. Keys for signatures also have other values, such as `jwt-svid` of SPIFFE, or empty ones. */
const isForEncryption = ({ use, key_ops: operations }: Jwk): boolean =>
  use === "enc" ||
  (Array.isArray(operations) && operations.length > 0 && !operations.some((each) => ["verify", "sign"].includes(each)));

export const countUsable = (keys: JwtKeys): number => keys.filter(({ algorithms }) => algorithms.length > 0).length;

export const noKeyWarning = "the key set has no key for signatures, so all JSON Web Tokens are rejected";

/** RFC 9864 gives EdDSA with this curve a second name, which `fast-jwt` does not know. */
const olderName = (alg: unknown): unknown => (alg === "Ed25519" ? "EdDSA" : alg);

/** By the type of a key, or by its curve. */
const algorithmsOf = new Map<unknown, FastJwt.Algorithm[]>([
  ["RSA", ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]],
  ["P-256", ["ES256"]],
  ["P-384", ["ES384"]],
  ["P-521", ["ES512"]],
  ["Ed25519", ["EdDSA"]],
]);

function keyOf(jwk: Jwk): JwtKey {
  const key = createPublicKey({ key: jwk, format: "jwk" }).export({ type: "spki", format: "pem" });
  const id = jwk.kid ?? "";
  const ofType = algorithmsOf.get(jwk.kty === "RSA" ? jwk.kty : jwk.crv) ?? [];
  // RFC 8725 §3.1: a key that names its algorithm has no other.
  const algorithms = ofType.filter((each) => each === olderName(jwk.alg || each));
  if (algorithms.length === 0) return { id, algorithms, verify: () => ({}) };
  const { createVerifier } = createRequire(import.meta.url)("fast-jwt") as typeof FastJwt;
  // The library has one tolerance for both times, but an expiry must have none.
  const strictly = createVerifier({ key, algorithms, ignoreExpiration: true, ignoreNotBefore: true });
  return {
    id,
    algorithms,
    verify: (token, alg) =>
      alg === "Ed25519" || /[=+/]/.test(token) ? verifyBase64(token, alg, key) : strictly(token),
  };
}

/** Some issuers write base64 with padding. RFC 7515 and the libraries forbid that, but their tokens must work. */
function verifyBase64(token: string, alg: string, key: string | Buffer): Fields {
  const [header, payload = "", signature = "", ...rest] = token.split(".");
  const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
  const options = { key, dsaEncoding: "ieee-p1363", ...(alg.startsWith("PS") && pss) } as const;
  const hash = alg.startsWith("Ed") ? null : `sha${alg.slice(2)}`;
  if (rest.length === 0 && verify(hash, Buffer.from(`${header}.${payload}`), options, Buffer.from(signature, "base64")))
    return fieldsOf(payload);
  throw new Error("invalid signature");
}

export interface VerifiedToken {
  readonly subject: string;
  /** In milliseconds since 1970. */
  readonly expiresAt: number;
}

/** Returns what a token proves at the time `now`, or why it proves nothing. */
export function verifyToken(
  token: string,
  issuer: Issuer,
  { keys, now }: { readonly keys: JwtKeys; readonly now: number },
): VerifiedToken | string {
  const { alg, kid, crit } = fieldsOf(token.split(".", 1).join());
  if (crit !== undefined) return "the token needs an extension that is not supported";
  const fits = ({ algorithms }: JwtKey): boolean => algorithms.includes(olderName(alg));
  const named = keys.filter(({ id }) => id === (typeof kid === "string" ? kid : ""));
  // Without an id, the algorithm must leave only one key.
  const isOnlyFit = typeof kid !== "string" && keys.filter(fits).length === 1;
  const candidates = (isOnlyFit ? keys : named).filter(fits);
  if (candidates.length === 0)
    return named.length === 0
      ? "the token is signed with an unknown key"
      : "the token has an algorithm that does not fit its key";
  for (const key of candidates) {
    try {
      return readClaims(key.verify(token, String(alg)), issuer, now);
    } catch {
      // Another key may have the same id.
    }
  }
  return "the token has an invalid signature";
}

/** Whether a token would be valid if the issuer had a key for its signature. */
export const hasValidClaims = (token: string, issuer: Issuer, now: number): boolean =>
  typeof readClaims(fieldsOf(token.split(".")[1] ?? ""), issuer, now) !== "string";

function readClaims(claims: Fields, { issuer, audience }: Issuer, now: number): VerifiedToken | string {
  const { iss, aud, sub, exp, nbf = 0 } = claims;
  if (iss !== issuer) return "the token is from another issuer";
  if (![aud].flat().includes(audience)) return "the token is for another audience";
  if (typeof sub !== "string" || typeof exp !== "number" || typeof nbf !== "number")
    return "the token has no subject or no expiry";
  if (exp * 1000 <= now) return "the token has expired";
  if (nbf * 1000 > now + clockDifferenceMs) return "the token is not valid yet";
  return { subject: sub, expiresAt: exp * 1000 };
}

/** How far the clock of the issuer may be ahead. */
const clockDifferenceMs = 60_000;

/** No fields if the part is not a JSON object. */
function fieldsOf(part: string): Fields {
  try {
    return { ...JSON.parse(Buffer.from(part, "base64url").toString()) };
  } catch {
    return {};
  }
}
