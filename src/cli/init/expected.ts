// The files that the nodes of a directory should use. It needs only `ca`, because the other folders may be elsewhere.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { existsSync } from "node:fs";
import { join } from "node:path";
import { table } from "../../config/table.ts";
import { readText } from "../../system/text-files.ts";
import { parseAccessFile } from "../../transport/security/access-file.ts";
import { caDigestOf, certificateDigestOf } from "../../transport/security/digests.ts";
import { usageError } from "../exit.ts";
import { readCluster, trustedBy } from "./cluster.ts";
import { trustFiles } from "./commands/keys.ts";
import { endpointOf, issuedFile } from "./folders.ts";

export { shellPath } from "./change.ts";

export interface ExpectedNode {
  /** As in the list of members. */
  readonly id: string;
  /** Of its folder. */
  readonly name: string;
  readonly endpoint: string;
  readonly accessDigest: string;
  readonly caDigest: string;
  /** Null if a command of 0.4.0 has issued the certificate. */
  readonly certificateDigest: string | null;
}

export function expectedNodes(directory: string): ExpectedNode[] {
  const cluster = readCluster(directory);
  const digestIn = (name: string, digestOf: (text: string, path: string) => string): string => {
    const path = join(directory, name);
    try {
      return digestOf(readText(path), path);
    } catch (error) {
      throw usageError(`${path}: ${(error as Error).message}`);
    }
  };
  const accessDigest = digestIn("ca/access.json", (text) => parseAccessFile(text).digest);
  const trusted = trustFiles(directory, cluster, trustedBy(cluster));
  return cluster.nodes.map((node) => ({
    id: node.region === table.REGION_ID.defaultValue ? node.name : `${node.region}/${node.name}`,
    name: node.name,
    endpoint: endpointOf(node),
    accessDigest,
    caDigest: caDigestOf(String(trusted[`${node.name}/ca.pem`]), "ca.pem"),
    certificateDigest: existsSync(join(directory, issuedFile(node)))
      ? digestIn(issuedFile(node), certificateDigestOf)
      : null,
  }));
}
