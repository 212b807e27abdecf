// Creates the certificate authority (CA) of a cluster, and the certificates of its nodes.

import "reflect-metadata";
import { createPrivateKey, createPublicKey, generateKeyPairSync, randomBytes, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

/** Both in PEM. */
export interface Credentials {
  readonly certificate: string;
  readonly key: string;
}

/** All nodes have this name besides their host, so a new node can join without a change of the access file. */
export const nodeUri = "urn:lockmgr:node";
/** All nodes have this name too, so a proxy can check them with one setting. deploy/proxies has it. */
export const nodeHost = "node.lockmgr.internal";
export const dayMs = 86_400_000;
export const authorityDays = 7_300;

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

const newKey = (): string =>
  generateKeyPairSync("ec", {
    namedCurve: algorithm.namedCurve,
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  }).privateKey;

const publicKeyOf = (key: string) => new x509.PublicKey(createPublicKey(key).export({ type: "spki", format: "der" }));

interface Party {
  readonly name: string;
  readonly key: string;
}

async function sign(subject: Party, issuer: Party, notAfter: Date, extensions: x509.Extension[]): Promise<Credentials> {
  const issuerKey = createPrivateKey(issuer.key).export({ type: "pkcs8", format: "der" });
  const publicKey = publicKeyOf(subject.key);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: subject.name,
    issuer: issuer.name,
    // The clocks of other machines may be behind.
    notBefore: new Date(Date.now() - dayMs),
    notAfter,
    publicKey,
    signingKey: await webcrypto.subtle.importKey("pkcs8", issuerKey, algorithm, false, ["sign"]),
    signingAlgorithm: algorithm,
    extensions: [
      ...extensions,
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(publicKeyOf(issuer.key)),
    ],
  });
  return { certificate: `${certificate.toString("pem").trim()}\n`, key: subject.key };
}

const signAuthority = (authority: Party): Promise<Credentials> =>
  sign(authority, authority, new Date(Date.now() + authorityDays * dayMs), [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
  ]);

const partyOf = ({ certificate, key }: Credentials): Party => ({
  name: new x509.X509Certificate(certificate).subject,
  key,
});

export const expiryOf = ({ certificate }: Credentials): Date => new x509.X509Certificate(certificate).notAfter;

/** How the names of all CAs of a cluster begin. Their ends differ, because some clients find an issuer by its name. */
export const authorityName = (clusterId: string): string => `CN=CA of ${clusterId}`;

export const newAuthority = (clusterId: string): Promise<Credentials> =>
  signAuthority({ name: `${authorityName(clusterId)} ${randomBytes(4).toString("hex")}`, key: newKey() });

/** Name and key stay, so both certificates of the CA verify all certificates of nodes. */
export const extendAuthority = (authority: Credentials): Promise<Credentials> => signAuthority(partyOf(authority));

export function issue(authority: Credentials, commonName: string, host: string, expiry: Date): Promise<Credentials> {
  const hosts = host === "localhost" ? [host, "127.0.0.1"] : [host];
  return sign({ name: `CN=${commonName}`, key: newKey() }, partyOf(authority), expiry, [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
    new x509.SubjectAlternativeNameExtension([
      { type: "url", value: nodeUri },
      ...[...hosts, nodeHost].map(alternativeName),
    ]),
  ]);
}

/** Only for a server, and without the names of nodes, so that its key has no rights in the cluster. */
export const issueForProxy = (authority: Credentials, hosts: readonly string[], expiry: Date): Promise<Credentials> =>
  sign({ name: "CN=lockmgr proxy", key: newKey() }, partyOf(authority), expiry, [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
    new x509.SubjectAlternativeNameExtension(hosts.map(alternativeName)),
  ]);

const alternativeName = (value: string) => ({ type: isIP(value) === 0 ? ("dns" as const) : ("ip" as const), value });

/** The hosts of the first certificate in a file. */
export const hostsIn = (pem: string): string[] =>
  new x509.X509Certificate(x509.PemConverter.decodeFirst(pem))
    .getExtension(x509.SubjectAlternativeNameExtension)
    ?.names.items.flatMap(({ type, value }) => (type === "dns" || type === "ip" ? value : [])) ?? [];
