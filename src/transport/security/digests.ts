// Digests of what the files of a node mean, whatever their layout. A node reports those of the files that it uses, and
// the command line computes the same from a folder. `parseAccessFile` returns the digest of an access file.

import { createHash } from "node:crypto";
import { certificatesIn } from "../../system/pem.ts";
import type { Chain } from "./trust.ts";

/** Equal for the same keys in any order, so also for a CA whose certificate was renewed. */
export function trustDigestOf(authorities: Chain): string {
  const keys = new Set(authorities.map(({ publicKey }) => publicKey.export({ type: "spki", format: "pem" })));
  return createHash("sha256")
    .update([...keys].sort().join())
    .digest("base64");
}

export const chainDigestOf = (chain: Chain): string =>
  createHash("sha256")
    .update(chain.map(({ fingerprint256 }) => fingerprint256).join())
    .digest("base64");

/** Equal for the same certificates in any order. A renewed one differs, because the former one will expire. */
export const authoritiesDigestOf = (authorities: Chain): string =>
  createHash("sha256")
    .update([...new Set(authorities.map(({ fingerprint256 }) => fingerprint256))].sort().join())
    .digest("base64");

/** From the text of a `ca.pem`. `path` is for errors. */
export const caDigestOf = (text: string, path: string): string =>
  authoritiesDigestOf(certificatesIn(text, path).certificates);

/** From the text of a `node.pem`. */
export const certificateDigestOf = (text: string, path: string): string =>
  chainDigestOf(certificatesIn(text, path).certificates);

/** Each is empty if the node has no such file. */
export interface FilesInUse {
  readonly accessDigest: string;
  readonly caDigest: string;
  readonly peerCaDigest: string;
  readonly certificateDigest: string;
  readonly peerCertificateDigest: string;
}

type Facts = { readonly [fact in "accessDigest" | "tlsCaDigest" | "tlsCertificateDigest"]?: unknown };

/** From the inspections of the actors `clients` and `peers`. */
export const filesInUse = (clients: Facts = {}, peers: Facts = {}): FilesInUse => ({
  // Each actor reads the file itself. While they differ, the result is the digest of no file.
  accessDigest: [...new Set([clients.accessDigest, peers.accessDigest])].filter(Boolean).join(),
  caDigest: String(clients.tlsCaDigest ?? ""),
  peerCaDigest: String(peers.tlsCaDigest ?? ""),
  certificateDigest: String(clients.tlsCertificateDigest ?? ""),
  peerCertificateDigest: String(peers.tlsCertificateDigest ?? ""),
});
