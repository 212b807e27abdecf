// Revokes the keys of a node by the common name of its certificates, which renewals keep. A node's id is that name,
// with a number once it was revoked. The access file is the only record, and a new node needs no change in it.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { parseAccessFile } from "../../transport/security/access-file.ts";
import { revocationPrefix } from "../../transport/security/revocation-entries.ts";
import { jsonFile } from "./cluster.ts";
import type { Node } from "./nodes.ts";

/** The principal that lists the revocations. It has no permissions. */
const principal = "revoked-keys";

export function commonNameFor({ name }: Node, access: string): string {
  const { revoked } = parseAccessFile(access);
  let commonName = name;
  for (let number = 2; revoked.has(commonName); number++) commonName = `${name}~${number}`;
  return commonName;
}

/** The text of the access file without the current keys of this node. */
export function withRevocation(node: Node, access: string): string {
  const rules: { principals: Record<string, { certificates?: string[] }> } = JSON.parse(access);
  const entry = rules.principals[principal];
  const certificates = [...(entry?.certificates ?? []), revocationPrefix + commonNameFor(node, access)];
  return jsonFile({ ...rules, principals: { ...rules.principals, [principal]: { ...entry, certificates } } });
}
