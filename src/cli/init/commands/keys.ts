// `renew-certificates` and `replace-ca`: new keys for the nodes, and for their CA. A change of the CA has three steps,
// so that each node and client always trusts the certificates that the others use.

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { certificatesIn } from "../../../system/pem.ts";
import { readText } from "../../../system/text-files.ts";
import { type Action, type Call, textOf } from "../../command.ts";
import { usageError } from "../../exit.ts";
import { authorityName, expiryOf, extendAuthority, newAuthority } from "../certificates.ts";
import { type Change, changing, confirmCommand, copyInstructions, dateOf, expiryIn, shellPath } from "../change.ts";
import { type Cluster, readAccessText, readCluster, trustedBy } from "../cluster.ts";
import type { Files } from "../files.ts";
import { certificateFiles } from "../folders.ts";
import { clientsFolder, copyToClients, profilesIn } from "../profiles.ts";
import { proxyChange } from "../proxy.ts";

export const renewCertificates: Action = changing(async (call, directory) => {
  const cluster = readCluster(directory);
  const expiry = expiryIn(call);
  const files = await allCertificates(directory, cluster, expiry);
  const instructions = [
    `The new certificates are valid until ${dateOf(expiry)}.`,
    ...copyInstructions(directory, cluster, ["node.key", "node.pem"]),
  ];
  const authorityExpiry = expiryOf(cluster.authority);
  if (authorityExpiry < expiry) {
    if (cluster.caChange !== null)
      throw usageError(`the CA is valid only until ${dateOf(authorityExpiry)}; first finish replace-ca`);
    const { certificate } = await extendAuthority(cluster.authority);
    const trusted = trustFiles(directory, cluster, certificate);
    files["ca/ca.pem"] = certificate;
    for (const { name } of cluster.nodes) files[`${name}/ca.pem`] = String(trusted[`${name}/ca.pem`]);
    instructions.push(
      `The certificate of the CA has been renewed too, because it was valid only until ${dateOf(authorityExpiry)}.`,
      `By then, ALL nodes and clients need ${shellPath(directory, "ca", "ca.pem")} as their ca.pem. Copy it in any order.`,
    );
  }
  const trusted = String(files["ca/ca.pem"] ?? trustedBy(cluster));
  const proxy = await proxyChange(directory, {
    nodes: cluster.nodes,
    trusted,
    issuer: { authority: cluster.authority, expiry },
  });
  return { files: { ...files, ...proxy.files }, instructions: [...instructions, ...proxy.instructions] };
});

export const replaceCa: Action = changing(async (call, directory) => {
  const cluster = readCluster(directory);
  const last = cluster.caChange?.step ?? 0;
  const step = Number(textOf(call, "step"));
  const plan = [trustBoth, signWithNew, distrustFormer][step - 1];
  if (plan === undefined || (step !== last && step !== last + 1)) {
    const state = last === 0 ? "no change of the CA is in progress" : `the change of the CA has reached step ${last}`;
    throw usageError(`${state}; the next step is --step ${last + 1}`);
  }
  return plan(directory, cluster, call);
});

async function trustBoth(directory: string, cluster: Cluster): Promise<Change> {
  const next = cluster.caChange?.step === 1 ? cluster.caChange : await newAuthority(cluster.id);
  const trusted = trustedBy({ ...cluster, caChange: { ...next, step: 1 } });
  const proxy = await proxyChange(directory, { nodes: cluster.nodes, trusted });
  return {
    files: {
      "ca/next.key": next.key,
      "ca/next.pem": next.certificate,
      ...proxy.files,
      ...trustFiles(directory, cluster, trusted),
    },
    instructions: [
      "Step 1 of 3: nodes and clients trust a new CA beside the old one.",
      ...copyInstructions(directory, cluster, ["ca.pem"]),
      copyToClients(directory, "ca.pem"),
      ...proxy.instructions,
      "A client without that file cannot connect after the next step. When ALL have it, run:",
      `  lockmgr replace-ca ${shellPath(directory)} --step 2`,
    ],
  };
}

async function signWithNew(directory: string, cluster: Cluster, call: Call): Promise<Change> {
  const next = cluster.caChange?.step === 1 ? cluster.caChange : null;
  const issuer = { authority: next ?? cluster.authority, expiry: expiryIn(call) };
  const proxy = await proxyChange(directory, { nodes: cluster.nodes, trusted: trustedBy(cluster), issuer });
  return {
    files: {
      // Again, for a node that has missed step 1.
      ...trustFiles(directory, cluster, trustedBy(cluster)),
      ...(await allCertificates(directory, { ...cluster, authority: issuer.authority }, issuer.expiry)),
      ...proxy.files,
      ...(next !== null && {
        "ca/former.pem": cluster.authority.certificate,
        "ca/ca.key": next.key,
        "ca/ca.pem": next.certificate,
        "ca/next.pem": null,
        "ca/next.key": null,
      }),
    },
    instructions: [
      "Step 2 of 3: the nodes get keys from the new CA. Also replace any certificates that you have signed yourself.",
      ...copyInstructions(directory, cluster, ["ca.pem", "node.key", "node.pem"]),
      ...proxy.instructions,
      "This command trusts only the new CA:",
      `  lockmgr --profile ${shellPath(directory, "operator")} --ca ${shellPath(directory, "ca", "ca.pem")} status`,
      "The next step shuts out each member that does not respond to it. When ALL do, run:",
      `  lockmgr replace-ca ${shellPath(directory)} --step 3`,
    ],
  };
}

async function distrustFormer(directory: string, cluster: Cluster): Promise<Change> {
  const proxy = await proxyChange(directory, { nodes: cluster.nodes, trusted: cluster.authority.certificate });
  return {
    files: { ...proxy.files, ...trustFiles(directory, cluster, cluster.authority.certificate), "ca/former.pem": null },
    instructions: [
      "Step 3 of 3: nodes and clients stop trusting the old CA. Its keys work wherever the new file is missing.",
      ...copyInstructions(directory, cluster, ["ca.pem"]),
      copyToClients(directory, "ca.pem"),
      ...proxy.instructions,
      "This command names each node that lacks it:",
      confirmCommand(directory),
      "Replace tokens only when ALL clients have it: until then, a stolen node can receive the new ones.",
      `Then replace your safe copy of ${shellPath(directory, "ca")}.`,
    ],
  };
}

async function allCertificates(directory: string, cluster: Cluster, expiry: Date): Promise<Files> {
  const access = readAccessText(directory);
  const files: Files = {};
  for (const node of cluster.nodes) Object.assign(files, await certificateFiles(cluster, node, access, expiry));
  return files;
}

/** The `ca.pem` of all nodes and clients. Each keeps the CAs that were added to it, such as one for clients. */
export function trustFiles(directory: string, cluster: Cluster, trusted: string): Files {
  const own = [cluster.authority, cluster.caChange ?? []].flat().map((each) => new X509Certificate(each.certificate));
  const isAdded = ({ subject, publicKey }: X509Certificate): boolean =>
    !subject.startsWith(authorityName(cluster.id)) && !own.some((each) => each.publicKey.equals(publicKey));
  const addedTo = (path: string): string => {
    try {
      return existsSync(path) ? certificatesIn(readText(path), path).certificates.filter(isAdded).join("") : "";
    } catch (error) {
      throw usageError((error as Error).message);
    }
  };
  const folders = [...cluster.nodes.map(({ name }) => name), ...profilesIn(directory), clientsFolder];
  return Object.fromEntries(
    folders.map((folder) => [`${folder}/ca.pem`, trusted + addedTo(join(directory, folder, "ca.pem"))]),
  );
}
