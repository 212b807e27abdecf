// Certificates for tests: an authority signs any number of them, and `writeCertificates` stores them as files.

import { generateKeyPair, generateKeyPairSync, type KeyObject, sign as signBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import forge from "node-forge";
import type { TlsFiles } from "../../src/config/settings.ts";

export type KeyPair = Readonly<Record<"publicKey" | "privateKey", KeyObject>>;

/** A certificate chain and its private key, both in PEM. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

interface Content {
  /** The common name. */
  readonly name?: string;
  readonly dns?: readonly string[];
  readonly ips?: readonly string[];
  readonly uris?: readonly string[];
  readonly isServerOnly?: boolean;
  /** By default, new ones on the curve P-256. */
  readonly keys?: KeyPair | undefined;
  /** By default, it is valid from an hour ago until in an hour. */
  readonly validFrom?: Date;
  readonly validTo?: Date;
}

export interface Authority {
  /** Its own certificate, for clients and servers that trust it. */
  readonly cert: string;
  readonly issue: (content: Content) => Certificate;
  /** An authority that this one has signed. Certificates that it issues include its own. */
  readonly intermediate: (name: string, validTo?: Date) => Authority;
}

const hourMs = 3_600_000;
/** The types of alternative names (RFC 5280 §4.2.1.6). */
const nameTypes = { dns: 2, uri: 6, ip: 7 } as const;
let serial = 0;

/** This can take seconds. It must not block the process, whose proxies carry the renewals of other checks. */
export const newRsaKeys = (): Promise<KeyPair> => promisify(generateKeyPair)("rsa", { modulusLength: 2048 });

export const newAuthority = (name = "authority", validTo?: Date): Authority => authorityOf(name, null, validTo);

interface Issuer extends Certificate {
  readonly name: string;
}

function authorityOf(name: string, issuer: Issuer | null, validTo?: Date): Authority {
  const isAuthority = { name: "basicConstraints", cA: true, critical: true };
  const own = {
    name,
    ...sign({ name, ...(validTo && { validTo }) }, [isAuthority, { name: "keyUsage", keyCertSign: true }], issuer),
  };
  return {
    cert: own.cert,
    issue: (content) => {
      const { dns = [], ips = [], uris = [] } = content;
      const altNames = [
        ...dns.map((value) => ({ type: nameTypes.dns, value })),
        ...uris.map((value) => ({ type: nameTypes.uri, value })),
        ...ips.map((ip) => ({ type: nameTypes.ip, ip })),
      ];
      // Without a subject, RFC 5280 §4.2.1.6 wants the extension critical, and Java insists.
      const critical = !content.name;
      const extensions = altNames.length === 0 ? [] : [{ name: "subjectAltName", altNames, critical }];
      const usage = content.isServerOnly ? [{ name: "extKeyUsage", serverAuth: true }] : [];
      const { cert, key } = sign(content, [...extensions, ...usage], own);
      return { cert: issuer === null ? cert : cert + own.cert, key };
    },
    intermediate: (other, end) => authorityOf(other, own, end),
  };
}

/** `issuer` is null for a certificate that signs itself. */
function sign({ name, validFrom, validTo, keys }: Content, extensions: object[], issuer: Issuer | null): Certificate {
  const { publicKey, privateKey } = keys ?? generateKeyPairSync("ec", { namedCurve: "P-256" });
  const subjectOf = (common = "") => (common === "" ? [] : [{ name: "commonName", value: common }]);
  const certificate = forge.pki.createCertificate();
  certificate.serialNumber = `01${(serial++).toString(16).padStart(8, "0")}`;
  certificate.validity.notBefore = validFrom ?? new Date(Date.now() - hourMs);
  certificate.validity.notAfter = validTo ?? new Date(Date.now() + hourMs);
  certificate.setSubject(subjectOf(name));
  certificate.setIssuer(subjectOf(issuer?.name ?? name));
  certificate.setExtensions(extensions);
  const key = String(privateKey.export({ type: "pkcs8", format: "pem" }));
  return { cert: signedWith(issuer?.key ?? key, certificate, publicKey.export({ type: "spki", format: "der" })), key };
}

/** node-forge knows only RSA, so this replaces the key, the algorithm and the signature (RFC 5280 §4.1). */
function signedWith(issuerKey: string, certificate: forge.pki.Certificate, publicKey: Buffer): string {
  const { asn1, jsbn, pem, pki } = forge;
  const element = (type: forge.asn1.Type, value: string | forge.asn1.Asn1[]) =>
    asn1.create(asn1.Class.UNIVERSAL, type, Array.isArray(value), value);
  const ecdsaWithSha256 = "1.2.840.10045.4.3.2";
  const algorithm = element(asn1.Type.SEQUENCE, [element(asn1.Type.OID, asn1.oidToDer(ecdsaWithSha256).getBytes())]);
  certificate.publicKey = pki.rsa.setPublicKey(jsbn.BigInteger.ONE, jsbn.BigInteger.ONE);
  certificate.signatureOid = certificate.siginfo.algorithmOid = ecdsaWithSha256;
  const content = pki.certificateToAsn1(certificate).value[0] as forge.asn1.Asn1;
  Object.assign(content.value, { 2: algorithm, 6: asn1.fromDer(publicKey.toString("binary")) });
  const bytes = signBytes("sha256", Buffer.from(asn1.toDer(content).getBytes(), "binary"), issuerKey);
  const signature = element(asn1.Type.BITSTRING, `\0${bytes.toString("binary")}`);
  const body = asn1.toDer(element(asn1.Type.SEQUENCE, [content, algorithm, signature])).getBytes();
  return pem.encode({ type: "CERTIFICATE", body });
}

/** Writes the files of a node. `directory` is created. */
export function writeCertificates(directory: string, { cert, key }: Certificate, ...trusted: Authority[]): TlsFiles {
  mkdirSync(directory, { recursive: true });
  const files = { cert: join(directory, "cert.pem"), key: join(directory, "key.pem"), ca: join(directory, "ca.pem") };
  writeFileSync(files.cert, cert);
  writeFileSync(files.key, key);
  writeFileSync(files.ca, trusted.map((authority) => authority.cert).join(""));
  return files;
}
