// What a certificate proves: until when it is trusted, for which hosts it is valid, and the names of a client.

import type { X509Certificate } from "node:crypto";
import { isIP, type Socket } from "node:net";
import { TLSSocket } from "node:tls";

/** A certificate, followed by others that may be necessary to verify it. */
export type Chain = readonly X509Certificate[];

const chains = new WeakMap<Socket, Chain>();

/** The certificate of the other side, and all that it has sent with it. Empty if there is none. */
export function certificatesOf(socket: Socket): Chain {
  const known = chains.get(socket);
  if (known !== undefined) return known;
  // At the end that has opened the connection, Node.js returns them only once.
  const chain = new Map<string, X509Certificate>();
  let next = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined;
  for (; next !== undefined; next = next.issuerCertificate) chain.set(next.fingerprint256, next);
  const certificates = [...chain.values()];
  chains.set(socket, certificates);
  return certificates;
}

/**
 * Until when a certificate is trusted, in milliseconds since 1970. 0: none of the authorities has signed it.
 * `authorities` is null if they cannot change while the node runs.
 */
export function trustedUntil([own, ...others]: Chain, authorities: Chain | null): number {
  if (own === undefined) return 0;
  const expiresAt = Date.parse(own.validTo);
  if (authorities === null || authorities.some((each) => each.fingerprint256 === own.fingerprint256)) return expiresAt;
  const ends = [...authorities, ...others]
    .filter((issuer) => own.checkIssued(issuer) && own.verify(issuer.publicKey))
    .map((issuer) => trustedUntil([issuer, ...others.filter((other) => other !== issuer)], authorities));
  return Math.min(expiresAt, Math.max(0, ...ends));
}

/** When the first certificate between this one and its root expires. Of several ways to a root, the best counts. */
export function chainExpiresAt([own, ...others]: Chain): number {
  if (own === undefined) return 0;
  const rest = others.filter((other) => other.fingerprint256 !== own.fingerprint256);
  const ends = rest
    .filter((issuer) => own.checkIssued(issuer) && own.verify(issuer.publicKey))
    .map((issuer) => chainExpiresAt([issuer, ...rest]));
  return Math.min(Date.parse(own.validTo), ends.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...ends));
}

/** The common name is not a host: an authority may let clients choose it. */
const noCommonName = { subject: "never" } as const;

export const isValidFor = ([own]: Chain, host: string): boolean =>
  own !== undefined && (isIP(host) === 0 ? own.checkHost(host, noCommonName) : own.checkIP(host)) !== undefined;

/** The DNS names and IP addresses of a certificate, as they are written in it. */
export const hostsOf = ([own]: Chain): readonly string[] =>
  alternativeNames(own?.subjectAltName ?? "", ["DNS", "IP Address"]).map((host) =>
    host === "0:0:0:0:0:0:0:1" ? "::1" : host.toLowerCase(),
  );

/** URIs and DNS names, then the common name. Empty without a certificate that a trusted authority has signed. */
export function certificateNames(socket: Socket): readonly string[] {
  const [own] = socket instanceof TLSSocket && socket.authorized ? certificatesOf(socket) : [];
  if (own === undefined) return [];
  const common = commonNamesOf([own]);
  return [...alternativeNames(own.subjectAltName ?? ""), ...(common.length === 1 ? common : [])];
}

const commonNamesOf = ([own]: Chain): readonly string[] => [own?.toLegacyObject().subject?.CN ?? []].flat();

/** Why the access file rejects this certificate, or null. */
export function revocationOf(chain: Chain, revoked: ReadonlySet<string>): string | null {
  const name = revoked.size === 0 ? undefined : commonNamesOf(chain).find((each) => revoked.has(each));
  return name === undefined ? null : `the certificate of ${name} is revoked`;
}

/** Node.js writes them as `DNS:name, URI:name`, and in quotes if a name contains a special character. */
export function alternativeNames(text: string, kinds = ["URI", "DNS"]): readonly string[] {
  const names = [...text.matchAll(/(?:^|, )(\w[\w ]*):("(?:[^"\\]|\\.)*"|[^,"]*)/g)];
  return names.flatMap(([, kind = "", name = ""]) => {
    if (!kinds.includes(kind)) return [];
    return name.startsWith('"') ? [JSON.parse(name) as string] : [name];
  });
}
