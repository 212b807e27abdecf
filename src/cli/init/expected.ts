// The files that the nodes of a directory should use. It needs only `ca`, because the other folders may be elsewhere.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { existsSync } from "node:fs";
import { join } from "node:path";
import { table } from "../../config/table.ts";
import { certificatesIn } from "../../system/pem.ts";
import { readText } from "../../system/text-files.ts";
import { isConfirmation, parseAccessFile } from "../../transport/security/access-file.ts";
import { caDigestOf, certificateDigestOf } from "../../transport/security/digests.ts";
import { revocationOf } from "../../transport/security/trust.ts";
import { usageError } from "../exit.ts";
import { shellPath } from "./change.ts";
import { readCluster, trustedBy } from "./cluster.ts";
import { trustFiles } from "./commands/keys.ts";
import { endpointOf, issuedFile } from "./folders.ts";

export { shellPath };

export interface ExpectedNode {
  /** As in the list of members. */
  readonly id: string;
  /** Of its folder. */
  readonly name: string;
  readonly endpoint: string;
  readonly accessDigest: string;
  readonly caDigest: string;
  /** Null if the directory has no record of the certificate; see `issuedFile`. */
  readonly certificateDigest: string | null;
  /** Why the access file rejects that certificate, or null. */
  readonly revocation: string | null;
}

export interface ExpectedCluster {
  readonly id: string;
  readonly nodes: readonly ExpectedNode[];
  readonly unfinished: readonly string[];
}

export function expectedCluster(directory: string): ExpectedCluster {
  const cluster = readCluster(directory);
  const read = <Value>(name: string, parse: (text: string, path: string) => Value): Value => {
    const path = join(directory, name);
    try {
      return parse(readText(path), path);
    } catch (error) {
      throw usageError(`${path}: ${(error as Error).message}`);
    }
  };
  const { digest: accessDigest, tokens, revoked } = read("ca/access.json", (text) => parseAccessFile(text));
  const trusted = trustFiles(directory, cluster, trustedBy(cluster));
  const nodes = cluster.nodes.map((node) => ({
    id: node.region === table.REGION_ID.defaultValue ? node.name : `${node.region}/${node.name}`,
    name: node.name,
    endpoint: endpointOf(node),
    accessDigest,
    caDigest: caDigestOf(String(trusted[`${node.name}/ca.pem`]), "ca.pem"),
    certificateDigest: existsSync(join(directory, issuedFile(node)))
      ? read(issuedFile(node), certificateDigestOf)
      : null,
    revocation: existsSync(join(directory, issuedFile(node)))
      ? revocationOf(read(issuedFile(node), certificatesIn).certificates, revoked)
      : null,
  }));
  const replaced = cluster.replacedTokens.flatMap((hash) =>
    isConfirmation(hash) ? [] : (tokens.get(hash)?.name ?? []),
  );
  const folder = shellPath(directory);
  const unfinished = [...new Set(replaced)].map(
    (name) => `the former token of ${name} works until you run lockmgr replace-token ${folder} ${name} --finish`,
  );
  if (cluster.caChange !== null) {
    const steps = cluster.caChange.step === 1 ? "--step 2, and then --step 3" : "--step 3";
    unfinished.push(`the keys of the former CA work until you run lockmgr replace-ca ${folder} ${steps}`);
  }
  return { id: cluster.id, nodes, unfinished };
}
