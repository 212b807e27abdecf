// Whether a caller is a node, as far as a node can tell that does not know its host. Only such a caller can make a node
// give up its cluster.

import { isLoopback } from "../../config/addresses.ts";
import type { Settings } from "../../config/settings.ts";
import { certificatesIn } from "../../system/pem.ts";
import { readText } from "../../system/text-files.ts";
import { type Chain, hostsOf, trustedUntil } from "../security/trust.ts";

type Access = Pick<Settings, "accessFile" | "grpcAddress" | "regionAddress">;

/** Whether every caller of REGION_PORT could also connect as a client, and change the members. */
const areClientsFree = ({ accessFile, grpcAddress, regionAddress }: Access): boolean =>
  accessFile === null && (isLoopback(regionAddress.host) || !isLoopback(grpcAddress.host));

/** Without TLS, a caller counts as a node if it is on this machine, or if clients may do everything anyway. */
export const trustsEveryCaller = (access: Access): boolean =>
  isLoopback(access.regionAddress.host) || areClientsFree(access);

/** Two files can contain the same authority. A file that cannot be read might. */
function isOfAuthority(theirs: Chain, path: string): boolean {
  try {
    return trustedUntil(theirs, certificatesIn(readText(path), path).certificates) > 0;
  } catch {
    return true;
  }
}

/**
 * Whether a verified certificate belongs to a node, as far as a node can tell that knows no hosts of others. Clients
 * may have certificates of the same authority, also with hosts of their own.
 */
export function isNodeCertificate(
  theirs: Chain,
  own: Chain,
  settings: Access & Pick<Settings, "tls" | "peerTls">,
): boolean {
  const { tls, peerTls } = settings;
  const hosts = hostsOf(theirs);
  const authority = peerTls?.ca ?? null;
  const mayBeClient = (): boolean => tls?.ca != null && (tls.ca === authority || isOfAuthority(theirs, tls.ca));
  if (authority !== null && (areClientsFree(settings) || !mayBeClient())) return hosts.length > 0;
  // The caller could pose as this node. Many certificates name the loopback addresses in addition to their real hosts.
  const real = hostsOf(own).filter((host) => !isLoopback(host));
  return (real.length > 0 ? real : hostsOf(own)).some((host) => hosts.includes(host));
}
