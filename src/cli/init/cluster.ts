// The folder `ca`: all that the commands need to know about a cluster when its other folders are elsewhere.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readText } from "../../system/text-files.ts";
import { parseAccessFile } from "../../transport/security/access-file.ts";
import { hashOf } from "../commands/token.ts";
import { usageError } from "../exit.ts";
import type { Credentials } from "./certificates.ts";
import type { Files } from "./files.ts";
import { checkName, type Node, nodeText, parseNode, placeNodes } from "./nodes.ts";

export interface Cluster {
  readonly id: string;
  readonly nodes: readonly Node[];
  /** Of the access file that all nodes were last given. It tells an outdated copy from an edited one. */
  readonly accessHash: string;
  readonly authority: Credentials;
}

export interface Access {
  readonly text: string;
  readonly principals: readonly string[];
}

export const jsonFile = (value: object): string => `${JSON.stringify(value, null, 2)}\n`;

export const descriptionFile = ({ id, nodes, accessHash }: Cluster): Files => ({
  "ca/cluster.json": jsonFile({ id, nodes: nodes.map(nodeText), access_hash: accessHash }),
});

function read<Value>(directory: string, name: string, parse: (text: string) => Value): Value {
  const path = join(directory, "ca", name);
  if (!existsSync(path)) throw usageError(`cannot find ${path}; name the directory that lockmgr init has written`);
  const text = readText(path);
  try {
    return parse(text);
  } catch (error) {
    throw usageError(`${path}: ${(error as Error).message}`);
  }
}

export function readCluster(directory: string): Cluster {
  const description = read(directory, "cluster.json", (text) => {
    const { id, nodes, access_hash: accessHash }: Record<string, unknown> = JSON.parse(text);
    if (typeof id !== "string" || typeof accessHash !== "string" || !Array.isArray(nodes) || nodes.length === 0)
      throw new Error("must have id, access_hash and a list of nodes");
    checkName(id);
    return { id, accessHash, nodes: placeNodes(nodes.map(String).map(parseNode), []) };
  });
  const certificate = read(directory, "ca.pem", (text) => new X509Certificate(text));
  if (Date.now() < Date.parse(certificate.validFrom))
    throw usageError(`the CA is valid only from ${certificate.validFrom}; check the clock of this machine`);
  const key = read(directory, "ca.key", (text) => {
    if (!certificate.checkPrivateKey(createPrivateKey(text))) throw new Error("is not the key of ca.pem");
    return text;
  });
  return { ...description, authority: { certificate: certificate.toString(), key } };
}

/** Refuses if a node's copy has edits that the original lacks, because they would be lost. */
export function readAccess(directory: string, { nodes, accessHash }: Cluster): Access {
  const access = read(directory, "access.json", (text) => {
    const { faults, principals } = parseAccessFile(text);
    if (faults.length > 0) throw new Error(faults.join("; "));
    return { text, principals: principals.map(({ name }) => name) };
  });
  for (const { name } of nodes) {
    const copy = join(directory, name, "access.json");
    if (existsSync(copy) && ![accessHash, hashOf(access.text)].includes(hashOf(readText(copy))))
      throw usageError(
        `${copy} has been edited; make the changes in ${join(directory, "ca", "access.json")}, and copy that file over it`,
      );
  }
  return access;
}
