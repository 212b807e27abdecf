// Signs JSON Web Tokens, and publishes their keys, as an issuer does.

import { createHmac, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { createServer, type RequestListener, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { Certificate } from "../../../support/certificates.ts";

/** A key pair of an issuer, and how it signs. */
export interface SigningKey {
  readonly kid: string;
  readonly alg: string;
  readonly publicKey: KeyObject;
  readonly sign: (text: string) => Buffer;
}

const signingKey = (
  { publicKey, privateKey }: { readonly publicKey: KeyObject; readonly privateKey: KeyObject },
  alg: string,
): SigningKey => ({
  kid: `key for ${alg}`,
  alg,
  publicKey,
  sign: (text) =>
    sign(alg === "EdDSA" ? null : "sha256", Buffer.from(text), { key: privateKey, dsaEncoding: "ieee-p1363" }),
});

export const signingKeys: readonly SigningKey[] = [
  signingKey(generateKeyPairSync("rsa", { modulusLength: 2048 }), "RS256"),
  signingKey(generateKeyPairSync("ec", { namedCurve: "P-256" }), "ES256"),
  signingKey(generateKeyPairSync("ed25519"), "EdDSA"),
];

/** The file with the public keys. */
export const keySet = (keys: readonly Pick<SigningKey, "kid" | "publicKey">[] = signingKeys): string =>
  JSON.stringify({ keys: keys.map(({ kid, publicKey }) => ({ ...publicKey.export({ format: "jwk" }), kid })) });

export interface Issuer {
  readonly url: string;
  /** The header `authorization` of each request so far. */
  readonly requests: (string | undefined)[];
  respond: (response: ServerResponse) => void;
  readonly publish: (...keys: SigningKey[]) => void;
  readonly stop: () => void;
}

/** Serves keys on this machine, with TLS if it has a certificate. */
export async function startIssuer(keys: SigningKey[], certificate?: Certificate): Promise<Issuer> {
  const listener: RequestListener = ({ headers }, response) => {
    issuer.requests.push(headers.authorization);
    issuer.respond(response);
  };
  const server = certificate === undefined ? createServer(listener) : createTlsServer(certificate, listener);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const issuer: Issuer = {
    url: `${certificate === undefined ? "http" : "https"}://127.0.0.1:${(server.address() as AddressInfo).port}/keys`,
    requests: [],
    respond: (response) => response.end(keySet(keys)),
    publish: (...next) => {
      issuer.respond = (response) => response.end(keySet(next));
    },
    stop: () => server.close().closeAllConnections(),
  };
  return issuer;
}

const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString("base64url");

/** A token with these claims. `header` replaces parts of its header. */
export function tokenOf({ kid, alg, sign }: SigningKey, claims: object, header: object = {}): string {
  const signed = `${encode({ alg, kid, ...header })}.${encode(claims)}`;
  return `${signed}.${sign(signed).toString("base64url")}`;
}

/** A key that signs with a secret that everybody knows: the public key. */
export const publicSecret = ({ kid, publicKey }: SigningKey): SigningKey => ({
  kid,
  alg: "HS256",
  publicKey,
  sign: (text) =>
    createHmac("sha256", publicKey.export({ format: "pem", type: "spki" }))
      .update(text)
      .digest(),
});
