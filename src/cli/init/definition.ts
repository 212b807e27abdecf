// The arguments of the commands that prepare and change a secure cluster. Their code, with the library for
// certificates, is loaded only when one of them runs.

import type { Command } from "commander";
import { setAction } from "../command.ts";
import type * as Actions from "./actions.ts";

const daysOption = ["--days <n>", "validity of the node certificates, in days", "730"] as const;
const existingDirectory = "cluster directory, as created by lockmgr init";
const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];

const initHelp = `
The directory must be new or empty. It gets a directory for each node, the profile "operator" with all permissions, and
"ca" with the CA's key and the description of the cluster. The CA is valid for 20 years.

Each node needs a unique name. Write an IPv6 address in brackets, as in eu/n2=[2001:db8::2]:9190. The gRPC port is 9090
for the first node on a host, then 9100, and so on. The port for other nodes is 1 higher, and the HTTP port 1010 lower.
Host names are not resolved, so give ports if two names refer to one machine. All loopback addresses count as one host,
and nodes there serve only their own machine.

Like the commands that change the directory later, init contacts no node: it writes files, and says where to copy them.
Those commands need only "ca", so you can move the rest away. They write new endpoints and CAs to the profiles that are
still in the directory, and to ca/clients for the others. If one of them is killed, the next one undoes or completes its
change. They refuse to run if a node's access.json has changes that "ca" lacks, because an outdated "ca" would bring
revoked tokens back.`;

const removeNodeHelp = `
First run lockmgr member remove. Keep the entries of "revoked-keys" in access.json, because a later node with the same
name gets a common name that is numbered from them, such as n4~2.

To undo this command while the node is still a member, give it a new key:
  1. Run lockmgr add-node DIR NAME=HOST --update-profiles.
  2. Copy node.key, node.pem and access.json from DIR/NAME to the node, and access.json to the other nodes.
  3. Delete DIR/NAME. If you have removed the node from a proxy, add it again.`;

const addProxyHelp = `
The certificate replaces the former one, so list all hosts each time. Clients get the address of the first host. For
another host or port, edit ca/clients/lockmgr.env; later commands keep that address. If you retire the proxy, delete
ca/proxy.`;

const restoreHelp = `
A backup has no member list, so the new nodes can have other names, hosts and regions. To move a cluster this way, stop
its clients before you take the backup. The old nodes' keys are not revoked, because old and new nodes must recognize
each other if an old one returns.

A drill has its own CLUSTER_ID, CA and token. Without --nodes, it has one node on this machine.`;

const replaceCaHelp = `
You can repeat step 1 or 2 until you begin the next one, and do other tasks between the steps. With a proxy, copy the
files that each step lists, and reload it before the next step.`;

export function addInitCommands(program: Command): void {
  const add = (name: string, action: keyof typeof Actions, directory = existingDirectory): Command =>
    setAction(program.command(name).argument("<dir>", directory), async (call) =>
      (await import("./actions.ts"))[action](call),
    );
  add("init", "init", "cluster directory to create")
    .description("create the files for a cluster with TLS and access control: a CA, node directories and a profile")
    .addHelpText("after", initHelp)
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
    .addHelpText("after", removeNodeHelp)
    .argument("<name>", "node name");
  add("add-proxy", "addProxy")
    .description("issue a TLS certificate for a reverse proxy")
    .addHelpText("after", addProxyHelp)
    .argument("<host...>", "host names and IP addresses that clients use to reach the proxy")
    .option("--days <n>", "validity of the certificate, in days", "730");
  add("restore-cluster", "restoreCluster")
    .description("recreate all node directories from a backup; clients keep their credentials")
    .addHelpText("after", restoreHelp)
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
    .addHelpText("after", replaceCaHelp)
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
    .addHelpText("after", "\nA node rejects the new token until it has loaded the new access.json.")
    .argument("<name>", "principal name")
    .option("--finish", "revoke all of the principal's earlier tokens");
  add("remove-principal", "removePrincipal")
    .description("remove a principal, and revoke its access tokens and permissions")
    .argument("<name>", "principal name");
  add("confirm-tokens", "confirmTokens")
    .description("confirm that a principal's access tokens should work again after an access file rollback")
    .addHelpText(
      "after",
      "\nA node accepts a confirmation only once, and only after it has warned, so an old file cannot confirm itself.",
    )
    .argument("<name>", "principal name");
}
