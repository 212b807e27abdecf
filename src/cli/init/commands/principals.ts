// `add-principal`, `replace-token`, `remove-principal` and `confirm-tokens`: they edit the access file, and keep the
// rest of it.
// biome-ignore-all lint/style/noRestrictedImports: the files of a node must follow the node's own definitions

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readText } from "../../../system/text-files.ts";
import {
  confirmationPrefix,
  isConfirmation,
  parseAccessFile,
  rights,
} from "../../../transport/security/access-file.ts";
import { looksLikeRevocation } from "../../../transport/security/revocation-entries.ts";
import { type Action, argument, type Call } from "../../command.ts";
import { hashOf, newToken } from "../../commands/token.ts";
import { usageError } from "../../exit.ts";
import { nodeUri } from "../certificates.ts";
import { type Change, changing, confirmCommand, copyInstructions, returnInstructions, shellPath } from "../change.ts";
import { type Access, accessFiles, type Cluster, jsonFile, readAccess, readCluster } from "../cluster.ts";
import { checkNewFolders, principalFolder } from "../folders.ts";
import { checkName } from "../nodes.ts";
import { clientSettings, profileFiles, proxyEndpoints, recordInstruction } from "../profiles.ts";
import { backendReminder, proxyHosts } from "../proxy.ts";

interface Entry {
  readonly tokens?: readonly string[];
  readonly certificates?: readonly string[];
}

interface Subject {
  readonly call: Call;
  readonly directory: string;
  readonly cluster: Cluster;
  readonly access: Access;
  readonly name: string;
}

interface Edit extends Change {
  /** Undefined removes the principal. */
  readonly entry: object | undefined;
  readonly replacedTokens?: readonly string[];
  /** Whether the tokens of the principal are meant to work, even if they were revoked. */
  readonly isConfirmed?: true;
}

const editing = (plan: (subject: Subject) => Edit): Action =>
  changing(async (call, directory) => {
    const name = argument(call, 1, "the name");
    const cluster = readCluster(directory);
    const access = readAccess(directory, cluster);
    const edit = plan({ call, directory, cluster, access, name });
    const rules: { principals: object } = JSON.parse(access.text);
    const text = jsonFile({ ...rules, principals: { ...rules.principals, [name]: edit.entry } });
    const { warnings, tokens } = checked(text);
    // An entry that was edited by hand is the operator's choice. One from the options is most likely a mistake.
    const isNew = !Object.hasOwn(rules.principals, name);
    const slip = isNew ? warnings.find((warning) => warning.includes(` principals.${name}.`)) : undefined;
    if (slip !== undefined)
      throw usageError(`${slip.replace(/^line \d+: /, "")}; give the plain beginning of the names`);
    for (const warning of warnings) call.output.note(`access.json: ${warning}`);
    const replaced = new Set([...cluster.replacedTokens, ...(edit.replacedTokens ?? [])]);
    const replacedTokens = [...replaced].filter((hash) => tokens.has(hash));
    const returning = access.returning.filter(
      ({ hash, principal }) => tokens.has(hash) && !(edit.isConfirmed && principal === name),
    );
    return {
      files: {
        ...edit.files,
        ...accessFiles({ ...cluster, replacedTokens }, text),
      },
      instructions: [
        ...returnInstructions(directory, returning),
        ...copyInstructions(directory, cluster, ["access.json"]),
        `They are copies of ${shellPath(directory, "ca", "access.json")}, and lack any edits that were made only on a node.`,
        ...edit.instructions,
      ],
    };
  });

function checked(text: string): ReturnType<typeof parseAccessFile> {
  try {
    return parseAccessFile(text);
  } catch (error) {
    throw usageError((error as Error).message);
  }
}

export const addPrincipal: Action = editing((subject) => {
  const { call, directory, cluster, access, name } = subject;
  if (rights.every((right) => call.options[right] === undefined))
    throw usageError('give at least one of --see, --hold and --manage with a prefix; "" means all locks');
  checkName(name, ["ca", ...access.principals, ...cluster.nodes.map((node) => node.name)]);
  checkFolder(subject);
  const token = newToken();
  const { see, hold, manage } = call.options;
  const profile = newProfile(subject, token);
  return {
    entry: { tokens: [hashOf(token)], see, hold, manage, limits: limitsIn(call) },
    files: profile.files,
    instructions: [
      `Give ${name} this folder, which has its token:`,
      `  lockmgr --profile ${shellPath(directory, name)} usage`,
      ...profile.instructions,
    ],
  };
});

/** Only splits the options. Their names and values are checked with the rest of the access file. */
function limitsIn({ options }: Call): object | undefined {
  if (options.limit === undefined) return undefined;
  const limits = new Map<string, number | string>();
  for (const text of options.limit as readonly string[]) {
    const [, name, value = ""] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
    if (name === undefined) throw usageError(`--limit must be NAME=NUMBER, such as locks=1000, not "${text}"`);
    if (limits.has(name)) throw usageError(`--limit ${name} is given twice`);
    limits.set(name, /^-?\d+$/.test(value) ? Number(value) : value);
  }
  return Object.fromEntries(limits);
}

/** The operator connects to the nodes even if they have a proxy, so that `health` checks each of them. */
function newProfile({ directory, cluster, name }: Subject, token: string): Change {
  const hosts = name === "operator" ? [] : proxyHosts(directory);
  const proxy = proxyEndpoints(directory, hosts, cluster.nodes);
  if (proxy === null) {
    const unknown = [
      "The address of the proxy is not recorded. Set it as LOCKMGR_ENDPOINTS in this profile, which names the nodes.",
      recordInstruction(directory),
      ...backendReminder(cluster.nodes),
    ];
    return { files: principalFolder(cluster, name, token), instructions: hosts.length === 0 ? [] : unknown };
  }
  return {
    files: principalFolder(cluster, name, token, proxy),
    instructions: [
      `The profile connects through the proxy, at ${proxy.join()}.`,
      `If that address is wrong, correct it there, and for later profiles in ${shellPath(directory, clientSettings)}.`,
      ...backendReminder(cluster.nodes),
    ],
  };
}

export const removePrincipal: Action = editing((subject) => {
  if (entryOf(subject).certificates?.includes(nodeUri))
    throw usageError(`new nodes join as ${subject.name}; to revoke the key of a node, use remove-node`);
  if (entryOf(subject).certificates?.some(looksLikeRevocation))
    throw usageError(`${subject.name} lists revoked keys, which would work again without it`);
  const { name, directory } = subject;
  const managers = managersOf(subject);
  const others = managers.filter((each) => each !== name);
  if (others.length === 0 && managers.length > 0)
    throw usageError(
      `${name} is the last principal that may manage the cluster; use replace-token, or first run: lockmgr add-principal ${shellPath(directory)} NAME --manage ""`,
    );
  return { entry: undefined, files: {}, instructions: checkInstructions(subject, name, others) };
});

export const confirmTokens: Action = editing((subject) => {
  const entry = entryOf(subject);
  if (!entry.tokens?.length) throw usageError(`${subject.name} has no token to confirm`);
  return {
    entry: { ...entry, tokens: [...entry.tokens, confirmationPrefix + randomBytes(16).toString("hex")] },
    isConfirmed: true,
    files: {},
    instructions: [`Nodes with this file stop warning that a token of ${subject.name} has returned.`],
  };
});

/** The principals with all rights and a way to use them, apart from the nodes. */
function managersOf({ access }: Subject): string[] {
  const { tokens, certificates, subjects, anonymous } = parseAccessFile(access.text);
  const certified = [...certificates].flatMap(([name, identity]) => (name === nodeUri ? [] : identity));
  return [...tokens.values(), ...certified, ...subjects.values(), anonymous].flatMap((identity) =>
    identity?.may.manage.includes("") ? identity.name : [],
  );
}

export const replaceToken: Action = editing((subject) => {
  const entry = entryOf(subject);
  const hashes = (entry.tokens ?? []).map((hash) => hash.toLowerCase());
  if (hashes.length === 0) throw usageError(`${subject.name} has no token to replace`);
  return (subject.call.options.finish ? revokeReplaced : addToken)(subject, entry, hashes);
});

function addToken(subject: Subject, entry: Entry, hashes: readonly string[]): Edit {
  const { directory, cluster, name } = subject;
  checkName(name, ["ca", ...cluster.nodes.map((node) => node.name)]);
  const isHere = hashes.includes(tokenHashIn(subject));
  if (!isHere) checkFolder(subject);
  const token = newToken();
  const profile = isHere
    ? {
        files: { [`${name}/token`]: `${token}\n` },
        instructions: [
          `The profile ${shellPath(directory, name)} has the new token, and works again once the nodes have access.json.`,
        ],
      }
    : newProfile(subject, token);
  const { length } = hashes.filter((hash) => !isConfirmation(hash));
  return {
    entry: { ...entry, tokens: [...hashes, hashOf(token)] },
    replacedTokens: hashes,
    files: profile.files,
    instructions: [
      ...profile.instructions,
      `Then copy ${shellPath(directory, name, "token")} into the folder of each client of ${name}.`,
      `The former ${length === 1 ? "token works" : `${length} tokens work`} too, until you run:`,
      `  lockmgr replace-token ${shellPath(directory)} ${name} --finish`,
    ],
  };
}

function revokeReplaced(subject: Subject, entry: Entry, hashes: readonly string[]): Edit {
  const tokens = hashes.filter((hash) => !subject.cluster.replacedTokens.includes(hash));
  if (tokens.length === hashes.length || tokens.length === 0)
    throw usageError(`no token of ${subject.name} is being replaced; first run replace-token without --finish`);
  return {
    entry: { ...entry, tokens },
    files: {},
    instructions: checkInstructions(subject, "the former token", managersOf(subject)),
  };
}

function entryOf({ access, name }: Subject): Entry {
  const entries = new Map<string, Entry>(Object.entries(JSON.parse(access.text).principals));
  const entry = entries.get(name);
  if (entry === undefined) throw usageError(`there is no principal ${name}, only ${[...entries.keys()].join(", ")}`);
  return entry;
}

/** Empty if the folder of the principal has no token. */
function tokenHashIn({ directory, name }: Subject): string {
  const path = join(directory, name, "token");
  return existsSync(path) ? hashOf(readText(path).trim()) : "";
}

/** The folder of a removed principal may be replaced. One with a valid token may have the only copy of it. */
const checkFolder = (subject: Subject): void =>
  checkNewFolders(
    subject.directory,
    [subject.name],
    subject.access.tokens.has(tokenHashIn(subject)) ? [] : profileFiles,
  );

const checkInstructions = (
  { directory }: Subject,
  revoked: string,
  [manager = "operator"]: readonly string[],
): string[] => [
  `A node without the new file still accepts ${revoked}. This command names each such node:`,
  confirmCommand(directory, manager),
];
