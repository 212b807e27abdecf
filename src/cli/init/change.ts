// What the commands of this folder share. Each decides on all its files before any is written, and then says where
// they go. None of them contacts a node.

import { join } from "node:path";
import { type Action, argument, type Call, textOf, wholeNumber } from "../command.ts";
import { withFiles } from "../commands/snapshot.ts";
import { usageError } from "../exit.ts";
import { escaped } from "../output.ts";
import { authorityDays, type Credentials, dayMs, expiryOf } from "./certificates.ts";
import { type Cluster, type Returning, returnWarning } from "./cluster.ts";
import { exclusively, type Files, recover, writeFiles } from "./files.ts";
import { type Node, portsOf } from "./nodes.ts";

export interface Change {
  readonly files: Files;
  /** Written with the files, but not listed: scripts copy what is listed, and these do not belong with it. */
  readonly records?: Files;
  readonly instructions: readonly string[];
}

export const directoryOf = (call: Call): string => argument(call, 0, "the directory");

export const changing = (plan: (call: Call, directory: string) => Promise<Change>, targetOf = directoryOf): Action =>
  withFiles(async (call) => {
    const directory = targetOf(call);
    const { files, instructions } = await exclusively(directory, async () => {
      const completed = escaped(recover(directory).join(", "));
      if (completed !== "") call.output.note(`an interrupted command is now complete; it has written ${completed}`);
      const change = await plan(call, directory);
      writeFiles(directory, { ...change.files, ...change.records });
      return change;
    });
    // Scripts copy the listed files to the nodes, and no node needs the record of its certificate.
    const written = Object.keys(files).filter((name) => files[name] !== null && !name.startsWith("ca/issued/"));
    call.output.either({ files: written.map((name) => join(directory, name)), instructions }, () =>
      call.output.line(instructions.map(escaped).join("\n")),
    );
    return undefined;
  });

export function expiryIn(call: Call): Date {
  const days = wholeNumber(textOf(call, "days"), "--days", { min: 1 });
  const daysMax = authorityDays / 2;
  if (days > daysMax) throw usageError(`--days must be at most ${daysMax}, not ${days}`);
  return new Date(Date.now() + days * dayMs);
}

/** The same for certificates of a CA that exists already, and must outlast them. */
export function expiryUnder(authority: Credentials, call: Call): Date {
  const expiry = expiryIn(call);
  if (expiryOf(authority) < expiry)
    throw usageError(
      `the CA is valid only until ${dateOf(expiryOf(authority))}; first run renew-certificates with the same --days`,
    );
  return expiry;
}

export const dateOf = (date: Date): string => date.toISOString().slice(0, 10);

export function shellPath(...parts: string[]): string {
  const path = join(...parts).replace(/^[-~]/, "./$&");
  return /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
}

export function startCommand(directory: string, { name, host, port }: Node): string {
  const { HTTP_PORT, REGION_PORT } = portsOf(port);
  const place = `on ${host}: gRPC ${port}, HTTP ${HTTP_PORT}, between nodes ${REGION_PORT}`;
  return `  lockmgr serve --dir ${shellPath(directory, name)}   # ${place}`;
}

export const confirmCommand = (directory: string, manager = "operator"): string =>
  `  lockmgr --profile ${shellPath(directory, manager)} health --expect ${shellPath(directory)}`;

/** What comes before all instructions that hand out an access file. */
export const returnInstructions = (directory: string, returning: readonly Returning[]): string[] =>
  returning.length === 0
    ? []
    : [
        `WARNING: ${returnWarning(directory, returning)}`,
        "The access.json that this command has written has them. Revoke them again with remove-principal or replace-token.",
        "Follow the steps below ONLY if these tokens are meant to work.",
      ];

export const copyInstructions = (directory: string, { nodes }: Cluster, names: readonly string[]): string[] => [
  "Copy these files into the folder of each node that runs elsewhere. Nodes read them within ten seconds:",
  ...nodes.map(({ name, host }) => `  to ${host}: ${names.map((file) => shellPath(directory, name, file)).join(" ")}`),
];
