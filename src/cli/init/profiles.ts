// Updates the folders of principals. Those that are still in the directory change in place. For the others, the files
// that all principals share are written to `ca/clients`.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { readText } from "../../system/text-files.ts";
import { type Change, shellPath } from "./change.ts";
import type { Files } from "./files.ts";
import { endpointOf, profileSettings } from "./folders.ts";
import type { Node } from "./nodes.ts";

export const clientsFolder = "ca/clients";
export const profileFiles: readonly string[] = ["token", "ca.pem", "lockmgr.env"];

export const profilesIn = (directory: string): string[] =>
  readdirSync(directory).filter((name) => profileFiles.every((file) => existsSync(join(directory, name, file))));

export const copyToClients = (directory: string, file: string): string =>
  `Copy ${shellPath(directory, clientsFolder, file)} into the folder of each principal that is elsewhere.`;

/** Keeps a list with other addresses than those of the nodes, such as that of a proxy. */
export function endpointsChange(directory: string, before: readonly Node[], after: readonly Node[]): Change {
  const [former, endpoints] = [before.map(endpointOf), after.map(endpointOf)];
  const files: Files = { [`${clientsFolder}/lockmgr.env`]: profileSettings(after) };
  if ([...former].sort().join() === [...endpoints].sort().join()) return { files, instructions: [] };
  const instructions = [`The endpoints have changed. ${copyToClients(directory, "lockmgr.env")}`];
  const list = /(?<=^LOCKMGR_ENDPOINTS=).*/gm;
  for (const name of profilesIn(directory).map((folder) => `${folder}/lockmgr.env`)) {
    const text = readText(join(directory, name));
    const listed = text.match(list)?.join().split(",");
    if (listed?.every((endpoint) => former.includes(endpoint))) files[name] = text.replace(list, endpoints.join());
    else instructions.push(`${shellPath(directory, name)} has other endpoints than the nodes, so it is unchanged.`);
  }
  return { files, instructions };
}
