// Certificates for tests: an authority signs any number of them, and `writeCertificates` stores them as files.

import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import forge from "node-forge";
import type { TlsFiles } from "../../src/config/settings.ts";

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
function sign({ name, validFrom, validTo }: Content, extensions: object[], issuer: Issuer | null): Certificate {
  const { publicKey, privateKey: key } = newKeys();
  const subjectOf = (common = "") => (common === "" ? [] : [{ name: "commonName", value: common }]);
  const certificate = forge.pki.createCertificate();
  certificate.publicKey = forge.pki.publicKeyFromPem(publicKey);
  certificate.serialNumber = `01${(serial++).toString(16).padStart(8, "0")}`;
  certificate.validity.notBefore = validFrom ?? new Date(Date.now() - hourMs);
  certificate.validity.notAfter = validTo ?? new Date(Date.now() + hourMs);
  certificate.setSubject(subjectOf(name));
  certificate.setIssuer(subjectOf(issuer?.name ?? name));
  certificate.setExtensions(extensions);
  certificate.sign(forge.pki.privateKeyFromPem(issuer?.key ?? key), forge.md.sha256.create());
  return { cert: forge.pki.certificateToPem(certificate), key };
}

const newKeys = () =>
  generateKeyPairSync("rsa", {
    modulusLength: 2048,
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });

/** Writes the files of a node. `directory` is created. */
export function writeCertificates(directory: string, { cert, key }: Certificate, ...trusted: Authority[]): TlsFiles {
  mkdirSync(directory, { recursive: true });
  const files = { cert: join(directory, "cert.pem"), key: join(directory, "key.pem"), ca: join(directory, "ca.pem") };
  writeFileSync(files.cert, cert);
  writeFileSync(files.key, key);
  writeFileSync(files.ca, trusted.map((authority) => authority.cert).join(""));
  return files;
}
