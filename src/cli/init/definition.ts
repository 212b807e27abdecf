// The arguments of the commands that prepare a secure cluster. Their code, with the library for certificates, is loaded
// only when one of them runs.

import type { Command } from "commander";
import { setAction } from "../command.ts";
import type * as Actions from "./actions.ts";

const daysOption = ["--days <n>", "how long the certificates of nodes are valid", "730"] as const;
const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];

export function addInitCommands(program: Command): void {
  const add = (name: string, action: keyof typeof Actions): Command =>
    setAction(program.command(name).argument("<dir>", "the directory with the folders of the cluster"), async (call) =>
      (await import("./actions.ts"))[action](call),
    );
  add("init", "init")
    .description("prepare a cluster with TLS and access rights: a folder for each node, and one for the operator")
    .option("--nodes <list>", "[REGION/]NAME=HOST[:GRPC_PORT], separated by commas", collect)
    .option(...daysOption);
  add("add-node", "addNode")
    .description("prepare the folder of a node that joins a cluster of init")
    .argument("<node>", "[REGION/]NAME=HOST[:GRPC_PORT]")
    .option("--new-region", "the node is the first one of its region")
    .option("--replace", "the node exists already, but its folder is lost")
    .option(...daysOption);
  add("renew-certificates", "renewCertificates")
    .description("replace the keys and certificates of all nodes in a cluster of init")
    .option(...daysOption);
  add("add-principal", "addPrincipal")
    .description("give a client of a cluster of init its rights, and a folder with its token")
    .argument("<name>", "the name of the principal")
    .option("--see <prefix>", 'locks that it may inspect; repeatable, and "" means all', collect)
    .option("--hold <prefix>", "locks that it may also acquire; repeatable", collect)
    .option("--manage <prefix>", "locks that it may also take from others; repeatable", collect);
}
