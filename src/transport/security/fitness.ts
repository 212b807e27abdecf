// Tests whether a certificate is fit for this node: for `--check`, and before a running node takes new files.

import type { X509Certificate } from "node:crypto";
import { duplexPair } from "node:stream";
import { connect, createServer, type SecureContextOptions, type TLSSocket } from "node:tls";
import type { Settings, TlsFiles } from "../../config/settings.ts";
import { defaultAuthorities } from "../../system/authorities.ts";
import { hostsOf, isValidFor, revocationOf } from "./trust.ts";

export interface Candidate {
  readonly own: X509Certificate;
  readonly options: SecureContextOptions;
  /** Of the certificate, or of an authority that it needs. */
  readonly expiresAt: number;
}

/** Why a certificate fails each test; null if it passes. */
export type Faults = Readonly<Partial<Record<"time" | "host" | "trust", string | null>>>;

export function timeFault({ own, expiresAt }: Candidate, { cert, ca }: TlsFiles): string | null {
  if (Date.parse(own.validFrom) > Date.now()) return `the certificate in ${cert} is not valid before ${own.validFrom}`;
  if (expiresAt > Date.now()) return null;
  return `an authority in ${[cert, ca ?? []].flat().join(" or ")} has expired on ${new Date(expiresAt).toISOString()}`;
}

/** For the certificate between nodes. A node whose settings name no others may have them too, if they have joined it. */
export function revocationFault(own: X509Certificate, { cert }: TlsFiles, revoked: ReadonlySet<string>): string | null {
  const revocation = revocationOf([own], revoked);
  return (
    revocation &&
    `other nodes would reject ${cert}: ${revocation} in ACCESS_FILE. Unless this node was removed or replaced, give it ` +
      "a certificate with another common name, as lockmgr renew-certificates does. A removed or replaced node needs " +
      "a new directory from lockmgr add-node"
  );
}

const sharesCertificate = ({ tls, peerTls }: Settings): boolean => tls?.cert === peerTls?.cert;

/** A single node may have a certificate that only its clients trust. */
export const expectsNodes = (settings: Settings): boolean =>
  settings.peers.length > 0 || settings.neverFounds || !sharesCertificate(settings);

/** What other nodes demand. `options` has the authorities of the nodes. */
export async function faultsForNodes(
  { own, options }: Pick<Candidate, "own" | "options">,
  { cert, ca }: TlsFiles,
  ownHosts: readonly string[],
): Promise<Faults> {
  const fault = (problem: string | null): string | null =>
    problem && `other nodes would reject the certificate in ${cert}: ${problem}`;
  const { asServer, asClient } = await shakeHands(options, ca ?? "the authorities of Node.js");
  return { host: fault(hostProblem(own, ownHosts)), trust: fault(asServer ?? asClient) };
}

/** The same for a running node. It is spared what its settings cannot prove to be wrong. */
export async function faultsWhileRunning(
  candidate: Pick<Candidate, "own" | "options">,
  settings: Settings,
): Promise<Faults> {
  const { peerTls, peers, join, ownHosts = [] } = settings;
  if (peerTls === null || !expectsNodes(settings)) return {};
  // After a move, RAFT_PEERS may still list the former host.
  const covered = ownHosts.filter((host) => isValidFor([candidate.own], host));
  const faults = await faultsForNodes(candidate, peerTls, covered.length > 0 ? covered : ownHosts);
  const namesNoOthers = peers.length + join.length === 0 && sharesCertificate(settings);
  if (!namesNoOthers || (faults.host ?? faults.trust) === null) return faults;
  // Such a node may be alone, and its clients trust a public CA without any file.
  const { asServer } = await shakeHands({ ...candidate.options, ca: defaultAuthorities() }, "the system");
  return asServer === null ? {} : faults;
}

export const hostsText = (own: X509Certificate): string => hostsOf([own]).join(", ") || "no host";

function hostProblem(own: X509Certificate, ownHosts: readonly string[]): string | null {
  const missing = ownHosts.find((host) => !isValidFor([own], host));
  if (missing !== undefined) return `it must be valid for ${missing}, but it is for ${hostsText(own)}`;
  return hostsOf([own]).length === 0 ? "it names no host as a DNS name or an IP address" : null;
}

/** Lets the node shake hands with itself in memory, so that OpenSSL verifies the certificate in both of its roles. */
async function shakeHands(
  options: SecureContextOptions,
  authorities: string,
): Promise<Record<"asServer" | "asClient", string | null>> {
  const [serverEnd, clientEnd] = duplexPair();
  const lenient = { ...options, rejectUnauthorized: false };
  const verdict = (socket: TLSSocket, role: string): string | null =>
    socket.authorized ? null : `as a ${role}, it is not trusted by ${authorities} (${socket.authorizationError})`;
  const ofServer = new Promise<string | null>((resolve) => {
    createServer({ ...lenient, requestCert: true }, (socket) => {
      socket.on("error", () => undefined);
      resolve(verdict(socket, "client"));
    })
      .on("tlsClientError", ({ message }) => resolve(message))
      .emit("connection", serverEnd);
  });
  const asServer = await new Promise<string | null>((resolve) => {
    const client: TLSSocket = connect({ ...lenient, socket: clientEnd, checkServerIdentity: () => undefined }, () =>
      resolve(verdict(client, "server")),
    ).on("error", ({ message }) => resolve(message));
  });
  const asClient = asServer ?? (await ofServer);
  for (const end of [serverEnd, clientEnd]) end.on("error", () => undefined).destroy();
  return { asServer, asClient };
}
