// The arguments of the commands that prepare and change a secure cluster. Their code, with the library for
// certificates, is loaded only when one of them runs.

import type { Command } from "commander";
import { setAction } from "../command.ts";
import type * as Actions from "./actions.ts";

const daysOption = ["--days <n>", "validity of the node certificates, in days", "730"] as const;
const existingDirectory = "cluster directory, as created by lockmgr init";
const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];

export function addInitCommands(program: Command): void {
  const add = (name: string, action: keyof typeof Actions, directory = existingDirectory): Command =>
    setAction(program.command(name).argument("<dir>", directory), async (call) =>
      (await import("./actions.ts"))[action](call),
    );
  add("init", "init", "cluster directory to create")
    .description("create the files for a cluster with TLS and access control: a CA, node directories and a profile")
    .option("--nodes <list>", "comma-separated nodes, each as [REGION/]NAME=HOST[:GRPC_PORT]", collect)
    .option(...daysOption);
  add("add-node", "addNode")
    .description("create the directory for a new or replacement node")
    .argument("<node>", "[REGION/]NAME=HOST[:GRPC_PORT]")
    .option("--new-region", "add the node as the first in a new region")
    .option("--replace", "replace an existing node whose directory was lost, and revoke its keys")
    .option("--update-profiles", "also write the new endpoints to the client profiles")
    .option(...daysOption);
  add("remove-node", "removeNode")
    .description("revoke a node's keys, and remove it from the cluster description and the client profiles")
    .argument("<name>", "node name");
  add("add-proxy", "addProxy")
    .description("issue a TLS certificate for a reverse proxy")
    .argument("<host...>", "host names and IP addresses that clients use to reach the proxy")
    .option("--days <n>", "validity of the certificate, in days", "730");
  add("restore-cluster", "restoreCluster")
    .description("recreate all node directories from a backup; clients keep their credentials")
    .argument("[backup]", "backup file written by snapshot save, or - for standard input")
    .option("--nodes <list>", "restore to different nodes, in the format of init --nodes", collect)
    .option(
      "--drill <directory>",
      "test the backup: create a separate cluster in this new directory, and leave <dir> unchanged",
    )
    .option("--first-token <n>", "minimum for new fencing tokens; without a backup, the cluster starts empty")
    .option("--other-cluster", "accept a backup with a different CLUSTER_ID")
    .option(...daysOption);
  add("replace-ca", "replaceCa")
    .description("replace the CA in three steps, so that nodes and clients stop trusting its keys")
    .option(
      "--step <n>",
      "1: also trust a new CA; 2: issue new node keys and certificates; 3: stop trusting the old CA",
    )
    .option(...daysOption);
  add("renew-certificates", "renewCertificates")
    .description("issue new keys and certificates for all nodes, and for the proxy if there is one")
    .option(...daysOption);
  add("add-principal", "addPrincipal")
    .description(
      "add a principal (a client identity) with permissions and quotas, and create its profile and access token",
    )
    .argument("<name>", "principal name")
    .option("--see <prefix>", 'allow inspecting locks with this prefix ("" for all); repeatable', collect)
    .option("--hold <prefix>", "like --see, and also allow acquiring the locks; repeatable", collect)
    .option("--manage <prefix>", "like --hold, and also allow force-releasing the locks; repeatable", collect)
    .option(
      "--limit <name=number>",
      "a quota, such as locks=1000; the names are bytes, leases, locks, waiting, watches and per_second; repeatable",
      collect,
    );
  add("replace-token", "replaceToken")
    .description("issue a new access token for a principal; earlier tokens work until --finish")
    .argument("<name>", "principal name")
    .option("--finish", "revoke all of the principal's earlier tokens");
  add("remove-principal", "removePrincipal")
    .description("remove a principal, and revoke its access tokens and permissions")
    .argument("<name>", "principal name");
  add("confirm-tokens", "confirmTokens")
    .description("confirm that a principal's access tokens should work again after an access file rollback")
    .argument("<name>", "principal name");
}
