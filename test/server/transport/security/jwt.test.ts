import { constants, generateKeyPairSync, sign } from "node:crypto";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { parseKeys, verifyToken } from "../../../../src/transport/security/jwt.ts";
import { fc } from "../../../support/fast-check.ts";
import { keySet, publicSecret, type SigningKey, signingKeys, tokenOf } from "./tokens.ts";

const test = suite("transport/security: JSON Web Tokens");

const issuer = { issuer: "https://issuer.example", audience: "lockmgr" };
const keys = parseKeys(keySet());
const now = 1_800_000_000_000;
const seconds = now / 1000;
const claims = { iss: issuer.issuer, aud: "lockmgr", sub: "web", exp: seconds + 60 };
const verified = { subject: "web", expiresAt: now + 60_000 };
const verify = (token: string) => verifyToken(token, issuer, { keys, now });
const [rsa, ec] = signingKeys as [SigningKey, SigningKey];

test("a token proves its subject, whatever the type of the key is", () => {
  for (const key of signingKeys) {
    assert.equal(verify(tokenOf(key, claims)), verified, key.alg);
    assert.equal(verify(tokenOf(key, { ...claims, aud: ["other", "lockmgr"], nbf: seconds })), verified, key.alg);
  }
});

test("each key has the algorithms of its type, and a set may contain keys that have none", () => {
  const rsaPair = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const curve = (namedCurve: string) => generateKeyPairSync("ec", { namedCurve });
  const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
  for (const [alg, { publicKey, privateKey }, fits] of [
    ...["RS384", "RS512", "PS256", "PS384", "PS512"].map((name) => [name, rsaPair, true] as const),
    ["ES384", curve("P-384"), true],
    ["ES512", curve("P-521"), true],
    ["ES256", curve("secp256k1"), false],
    ["EdDSA", generateKeyPairSync("ed448"), false],
  ] as const) {
    const hash = alg === "EdDSA" ? null : `sha${alg.slice(2)}`;
    const options = { key: privateKey, dsaEncoding: "ieee-p1363", ...(alg.startsWith("PS") && pss) } as const;
    const key = { kid: "k", alg, publicKey, sign: (text: string) => sign(hash, Buffer.from(text), options) };
    const set = keySet([key, { kid: "to encrypt", publicKey: generateKeyPairSync("x25519").publicKey }]);
    const result = verifyToken(tokenOf(key, claims), issuer, { keys: parseKeys(set), now });
    assert.equal(result, fits ? verified : "the token has an algorithm that does not fit its key", alg);
  }
});

test("a token in base64 with padding proves its subject, if its signature is valid", () => {
  const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString("base64");
  for (const { alg, kid, sign } of signingKeys) {
    const signed = `${encode({ alg, kid })}.${encode({ ...claims, note: "???>>>" })}`;
    const signature = sign(signed).toString("base64");
    assert.equal(verify(`${signed}.${signature}`), verified, alg);
    assert.is(verify(`${signed.replace(".", "=.")}.${signature}`), "the token has an invalid signature", alg);
  }
});

test("a token that is valid, but not here and now, proves nothing", () => {
  for (const [changes, problem] of [
    [{ aud: "other" }, "the token is for another audience"],
    [{ aud: undefined }, "the token is for another audience"],
    [{ iss: "https://other.example" }, "the token is from another issuer"],
    [{ exp: seconds }, "the token has expired"],
    [{ exp: undefined }, "the token has no subject or no expiry"],
    [{ sub: undefined }, "the token has no subject or no expiry"],
    [{ nbf: seconds + 61 }, "the token is not valid yet"],
  ] as const) {
    assert.is(verify(tokenOf(ec, { ...claims, ...changes })), problem);
  }
});

test("only a signature with a known key and its own algorithm counts", () => {
  const unknownKey = "the token is signed with an unknown key";
  const wrongAlgorithm = "the token has an algorithm that does not fit its key";
  const invalidSignature = "the token has an invalid signature";
  const unsigned = tokenOf(rsa, claims, { alg: "none" }).replace(/[^.]*$/, "");
  const [header = "", , signature = ""] = tokenOf(rsa, claims).split(".");
  const [, otherClaims = ""] = tokenOf(rsa, { ...claims, sub: "admin" }).split(".");
  for (const [token, problem] of [
    [tokenOf(rsa, claims, { crit: ["b64"] }), "the token needs an extension that is not supported"],
    [tokenOf(rsa, claims, { kid: "other" }), unknownKey],
    [tokenOf(rsa, claims, { kid: undefined, alg: "ES384" }), unknownKey],
    [unsigned, wrongAlgorithm],
    [tokenOf(publicSecret(rsa), claims), wrongAlgorithm],
    [tokenOf(rsa, claims, { alg: "ES256" }), wrongAlgorithm],
    [tokenOf(ec, claims, { alg: "ES384" }), wrongAlgorithm],
    [tokenOf(rsa, claims, { kid: ec.kid, alg: "ES256" }), invalidSignature],
    [tokenOf(rsa, claims, { alg: "PS256" }), invalidSignature],
    [`${header}.${otherClaims}.${signature}`, invalidSignature],
    [`${header}.${otherClaims}.`, invalidSignature],
  ] as const) {
    assert.is(verify(token), problem);
  }
});

test("keys of unknown types are skipped, and a token needs no key id if one key remains", () => {
  const unknown = [{ kty: "AKP", kid: ec.kid }, { kty: "oct", k: "c2VjcmV0" }, { kty: "EC", crv: "new" }, null];
  const toEncrypt = { kid: ec.kid, publicKey: generateKeyPairSync("x25519").publicKey };
  const known = JSON.parse(keySet([ec, toEncrypt, { ...toEncrypt, kid: "other" }])).keys;
  const single = { keys: parseKeys(JSON.stringify({ keys: [...known, ...unknown] })), now };
  assert.equal(verifyToken(tokenOf(ec, claims), issuer, single), verified);
  assert.equal(verifyToken(tokenOf(ec, claims, { kid: undefined }), issuer, single), verified);
  assert.is(verifyToken(tokenOf(ec, claims, { kid: "x" }), issuer, single), "the token is signed with an unknown key");
});

test("a key is chosen by its id, its type, its use and its algorithm", () => {
  const [, , edwards] = signingKeys as [SigningKey, SigningKey, SigningKey];
  const other = { publicKey: generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey };
  const jwk = ({ publicKey }: Pick<SigningKey, "publicKey">, fields: object = {}) => ({
    ...publicKey.export({ format: "jwk" }),
    kid: "k",
    ...fields,
  });
  const unknownKey = "the token is signed with an unknown key";
  const wrongAlgorithm = "the token has an algorithm that does not fit its key";
  const noId = { kid: undefined };
  const cases: Record<string, readonly [set: object[], SigningKey, header: object, expected: unknown]> = {
    "an empty set": [[], rsa, {}, unknownKey],
    "a key for encryption": [[jwk(rsa, { use: "enc" })], rsa, {}, unknownKey],
    "a key for other operations": [[jwk(rsa, { key_ops: ["encrypt"] })], rsa, {}, unknownKey],
    "a key for signatures": [[jwk(rsa, { use: "sig", key_ops: ["verify"], alg: "RS256" })], rsa, {}, verified],
    "a key of a SPIFFE bundle": [[jwk(rsa, { use: "jwt-svid" })], rsa, {}, verified],
    "a key with empty fields": [[jwk(rsa, { use: "", key_ops: [], alg: null })], rsa, {}, verified],
    "a key with the operation of its private key": [[jwk(rsa, { key_ops: ["sign"] })], rsa, {}, verified],
    "a key for another algorithm": [[jwk(rsa, { alg: "PS256" })], rsa, {}, wrongAlgorithm],
    "two types with one id": [[jwk(rsa), jwk(ec)], rsa, {}, verified],
    "two keys of one type with one id": [[jwk(other), jwk(ec), jwk(other)], ec, {}, verified],
    "no id, and a second key for encryption": [[jwk(ec), jwk(other, { use: "enc" })], ec, noId, verified],
    "no id, and a second key of another type": [[jwk(ec), jwk(rsa)], ec, noId, verified],
    "no id, and two keys that fit": [[jwk(ec), jwk(other)], ec, noId, unknownKey],
    "Ed25519 in the token": [[jwk(edwards, { alg: "EdDSA" })], edwards, { alg: "Ed25519" }, verified],
    "Ed25519 in the key": [[jwk(edwards, { alg: "Ed25519" })], edwards, {}, verified],
    "Ed25519 of another key": [[jwk(edwards)], ec, { alg: "Ed25519" }, "the token has an invalid signature"],
  };
  for (const [name, [set, key, header, expected]] of Object.entries(cases)) {
    const token = tokenOf(key, claims, { kid: "k", ...header });
    assert.equal(verifyToken(token, issuer, { keys: parseKeys(JSON.stringify({ keys: set })), now }), expected, name);
  }
});

test("no text causes an exception", async () => {
  const valid = signingKeys.map((key) => tokenOf(key, claims).split("."));
  const parts = fc.constantFrom(...valid.flat(), "bnVsbA", "W10", "e30", "");
  const part = fc.oneof(parts, fc.base64String(), fc.string());
  await fc.assert(
    fc.property(fc.array(part, { maxLength: 4 }), (texts) => {
      const isValid = valid.some((each) => each.join(".") === texts.join("."));
      assert.is(typeof verify(texts.join(".")), isValid ? "object" : "string");
    }),
    { numRuns: 5_000 },
  );
});

test("a text that is no key set, or has only unreadable keys, is rejected", () => {
  for (const text of ["", "{}", '{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}', "null"]) {
    assert.throws(() => parseKeys(text), undefined, text);
  }
});

test.run();
