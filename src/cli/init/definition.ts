// The arguments of the commands that prepare and change a secure cluster. Their code, with the library for
// certificates, is loaded only when one of them runs.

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
    .option("--update-profiles", "also write the new endpoints for the clients")
    .option(...daysOption);
  add("remove-node", "removeNode")
    .description("remove a node from the description of a cluster of init, and from the endpoints of its clients")
    .argument("<name>", "the name of the node");
  add("add-proxy", "addProxy")
    .description("issue the certificate of a reverse proxy in front of a cluster of init")
    .argument("<host...>", "the names and addresses at which clients reach the proxy")
    .option("--days <n>", "how long the certificate is valid", "730");
  add("restore-cluster", "restoreCluster")
    .description("prepare the folders of all nodes of a cluster of init from a backup; clients keep their credentials")
    .argument("[backup]", "a file of snapshot save, or - for standard input")
    .option("--nodes <list>", "other nodes than before, written as for init", collect)
    .option("--drill <directory>", "change nothing in <dir>, and write a separate cluster into this new directory")
    .option("--first-token <n>", "issue no fencing token below this; without a backup, the new cluster is empty")
    .option("--other-cluster", "accept a backup with another CLUSTER_ID")
    .option(...daysOption);
  add("replace-ca", "replaceCa")
    .description("replace the CA of a cluster of init, which shuts out the keys of removed and stolen nodes")
    .option("--step <n>", "1: trust a new CA too; 2: give the nodes keys from it; 3: stop trusting the old one")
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
  add("replace-token", "replaceToken")
    .description("give a principal of a cluster of init a new token; the former one works until --finish")
    .argument("<name>", "the name of the principal")
    .option("--finish", "revoke the former token");
  add("remove-principal", "removePrincipal")
    .description("revoke the tokens and rights of a principal of a cluster of init")
    .argument("<name>", "the name of the principal");
  add("confirm-tokens", "confirmTokens")
    .description("confirm that the tokens of a principal of a cluster of init are meant to work after a rollback")
    .argument("<name>", "the name of the principal");
}
