// The folder `ca`: all that the commands need to know about a cluster when its other folders are elsewhere.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { table } from "../../config/table.ts";
import { readText } from "../../system/text-files.ts";
import { isConfirmation, parseAccessFile } from "../../transport/security/access-file.ts";
import { hashOf } from "../commands/token.ts";
import { usageError } from "../exit.ts";
import { note } from "../output.ts";
import type { Credentials } from "./certificates.ts";
import type { Files } from "./files.ts";
import { checkName, type Node, nodeText, parseNode, placeNodes } from "./nodes.ts";

export interface Cluster {
  readonly id: string;
  readonly nodes: readonly Node[];
  /** Of the access file that all nodes were last given. It tells an outdated copy from an edited one. */
  readonly accessHash: string;
  /** Of other access files that commands have written. A folder that was elsewhere for a while may have one. */
  readonly otherAccessHashes: readonly string[];
  /** The hashes of the tokens that `replace-token --finish` revokes. */
  readonly replacedTokens: readonly string[];
  /** For the settings of new nodes. */
  readonly backupAgeMaxHours: number;
  /** The CA that signs. */
  readonly authority: Credentials;
  /** The last step of an unfinished `replace-ca`, with the second CA that nodes and clients trust meanwhile. */
  readonly caChange: ({ readonly step: 1 } & Credentials) | { readonly step: 2; readonly certificate: string } | null;
}

export interface Access {
  readonly text: string;
  readonly principals: readonly string[];
  /** The hashes of all valid tokens. */
  readonly tokens: ReadonlySet<string>;
  /** The tokens that a node's copy lacks, with their principals. They were revoked if `ca` is older than that copy. */
  readonly returning: readonly Returning[];
}

export interface Returning {
  readonly hash: string;
  readonly principal: string;
  readonly copy: string;
}

const accessHashesMax = 100;

export const jsonFile = (value: object): string => `${JSON.stringify(value, null, 2)}\n`;

export const descriptionOf = (cluster: Cluster): string =>
  jsonFile({
    id: cluster.id,
    nodes: cluster.nodes.map(nodeText),
    backup_age_max_hours: cluster.backupAgeMaxHours,
    access_hash: cluster.accessHash,
    other_access_hashes: [...new Set(cluster.otherAccessHashes)].slice(0, accessHashesMax),
    replaced_tokens: cluster.replacedTokens,
  });

export const descriptionFile = (cluster: Cluster): Files => ({ "ca/cluster.json": descriptionOf(cluster) });

/** The cluster after its nodes were given this access file. */
export const withAccess = (cluster: Cluster, access: string): Cluster => ({
  ...cluster,
  accessHash: hashOf(access),
  otherAccessHashes: [cluster.accessHash, ...cluster.otherAccessHashes],
});

/** The original of a changed access file, each node's copy, and the description that records it. */
export const accessFiles = (cluster: Cluster, access: string): Files => ({
  "ca/access.json": access,
  ...Object.fromEntries(cluster.nodes.map(({ name }) => [`${name}/access.json`, access])),
  ...descriptionFile(withAccess(cluster, access)),
});

/** The `ca.pem` of nodes and clients. */
export const trustedBy = ({ authority, caChange }: Cluster): string =>
  authority.certificate + (caChange?.certificate ?? "");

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

const keys = ["id", "nodes", "backup_age_max_hours", "access_hash", "other_access_hashes", "replaced_tokens"];

function checkedHash(field: string, hash: unknown): string {
  if (typeof hash === "string" && /^sha256:[0-9a-f]{64}$/.test(hash)) return hash;
  throw new Error(`${field}: ${JSON.stringify(hash)} is not sha256: and 64 hexadecimal digits in lower case`);
}

function parseDescription(text: string): Omit<Cluster, "authority" | "caChange"> {
  const fields: Record<string, unknown> = JSON.parse(text) ?? {};
  const unknown = Object.keys(fields).filter((key) => !keys.includes(key));
  if (unknown.length > 0)
    note(`warning: ca/cluster.json: ignoring the unknown key ${unknown.join(", ")} (the keys are: ${keys.join(", ")})`);
  const { id, nodes, access_hash: accessHash, backup_age_max_hours: backupAgeMaxHours = 0 } = fields;
  if (typeof id !== "string" || typeof accessHash !== "string" || !Array.isArray(nodes) || nodes.length === 0)
    throw new Error("must have id, access_hash and a list of nodes");
  checkName(id);
  if (typeof backupAgeMaxHours !== "number") throw new Error("backup_age_max_hours must be a number");
  const age = table.BACKUP_AGE_MAX_HOURS.kind.parse(String(backupAgeMaxHours), 0);
  if ("problem" in age) throw new Error(`backup_age_max_hours: ${age.problem}`);
  const hashes = (field: string): string[] => {
    const list = fields[field] ?? [];
    if (!Array.isArray(list)) throw new Error(`${field} must be a list`);
    return list.map((hash) => checkedHash(field, hash));
  };
  return {
    id,
    nodes: placeNodes(nodes.map(String).map(parseNode), []),
    backupAgeMaxHours,
    accessHash: checkedHash("access_hash", accessHash),
    otherAccessHashes: hashes("other_access_hashes"),
    replacedTokens: hashes("replaced_tokens"),
  };
}

function readAuthority(directory: string, name: string): Credentials {
  const certificate = read(directory, `${name}.pem`, (text) => new X509Certificate(text));
  if (Date.now() < Date.parse(certificate.validFrom))
    throw usageError(`the CA is valid only from ${certificate.validFrom}; check the clock of this machine`);
  const key = read(directory, `${name}.key`, (text) => {
    if (!certificate.checkPrivateKey(createPrivateKey(text))) throw new Error(`is not the key of ${name}.pem`);
    return text;
  });
  return { certificate: certificate.toString(), key };
}

function readCaChange(directory: string): Cluster["caChange"] {
  if (existsSync(join(directory, "ca", "next.pem"))) return { step: 1, ...readAuthority(directory, "next") };
  if (!existsSync(join(directory, "ca", "former.pem"))) return null;
  return { step: 2, certificate: read(directory, "former.pem", (text) => new X509Certificate(text).toString()) };
}

export const readCluster = (directory: string): Cluster => ({
  ...read(directory, "cluster.json", parseDescription),
  authority: readAuthority(directory, "ca"),
  caChange: readCaChange(directory),
});

const listed = (names: readonly string[]): string => [...new Set(names)].join(", ");

export const returnWarning = (directory: string, returning: readonly Returning[]): string =>
  `${join(directory, "ca")} may be an old copy: it has tokens of ${listed(returning.map(({ principal }) => principal))} that are not in ${listed(returning.map(({ copy }) => copy))}. If they were revoked, they would return.`;

/** Null if the file is invalid. */
function tokensIn(text: string): ReadonlyMap<string, unknown> | null {
  try {
    return parseAccessFile(text).tokens;
  } catch {
    return null;
  }
}

/** The original, whatever the nodes' copies contain. */
export const readAccessText = (directory: string): string =>
  read(directory, "access.json", (text) => {
    parseAccessFile(text);
    return text;
  });

/** Refuses if a node's copy has changes that the original does not know, because they would be lost. */
export function readAccess(directory: string, { nodes, accessHash, otherAccessHashes }: Cluster): Access {
  const { text, principals, tokens } = read(directory, "access.json", (text) => {
    const rules = parseAccessFile(text);
    if (rules.faults.length > 0) throw new Error(rules.faults.join("; "));
    return { text, ...rules };
  });
  const original = join(directory, "ca", "access.json");
  const known = [accessHash, ...otherAccessHashes, hashOf(text)];
  const isEditedByHand = !known.slice(0, -1).includes(hashOf(text));
  const returning = nodes.flatMap(({ name }): Returning[] => {
    const copy = join(directory, name, "access.json");
    if (!existsSync(copy)) return [];
    const copied = readText(copy);
    if (copied === text || (isEditedByHand && hashOf(copied) === accessHash)) return [];
    const there = tokensIn(copied);
    const lacking = [...tokens]
      .filter(([hash]) => !isConfirmation(hash) && !there?.has(hash))
      .map(([hash, { name: principal }]) => ({ hash, principal, copy }));
    // A removal can lead back to an earlier file, so a known copy can be newer as well as older.
    if (known.includes(hashOf(copied))) return lacking;
    if (there === null) throw usageError(`${copy} has been edited, and is invalid; correct it, or delete it`);
    throw usageError(
      lacking.length === 0
        ? `${copy} has been edited, or is newer than ${original}; use the newest copy of ca, or make the changes in ${original}, and copy that file over it`
        : `${returnWarning(directory, lacking)} Use the newest copy of ca, or keep the node's file by copying it to ${original}. Only if these tokens are meant to work, delete ${copy}`,
    );
  });
  return { text, principals: principals.map(({ name }) => name), tokens: new Set(tokens.keys()), returning };
}
