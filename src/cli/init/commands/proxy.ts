// `add-proxy`: the certificate with which a reverse proxy serves the clients of a cluster.

import type { Action } from "../../command.ts";
import { nodeHost } from "../certificates.ts";
import { changing, dateOf, expiryUnder, shellPath } from "../change.ts";
import { readCluster, trustedBy } from "../cluster.ts";
import { issuedFile, profileSettings } from "../folders.ts";
import { parseHost } from "../nodes.ts";
import { clientSettings, proxyEndpoints, recordInstruction, shippedEndpoints } from "../profiles.ts";
import { consoleOrigins, hostsInFile, proxyChange, proxyHosts } from "../proxy.ts";

export const addProxy: Action = changing(async (call, directory) => {
  const cluster = readCluster(directory);
  const hosts = [...new Set(call.args.slice(1).map(parseHost))];
  const lost = proxyHosts(directory).filter((host) => !hosts.includes(host));
  const issuer = { authority: cluster.authority, expiry: expiryUnder(cluster.authority, call) };
  const { files, instructions } = await proxyChange(directory, {
    nodes: cluster.nodes,
    trusted: trustedBy(cluster),
    issuer,
    hosts,
  });
  const endpoints = proxyEndpoints(directory, hosts, cluster.nodes) ?? shippedEndpoints(hosts, cluster.nodes);
  const origins = consoleOrigins(hosts);
  const isAccepted = cluster.nodes.every((node) => hostsInFile(directory, issuedFile(node)).includes(nodeHost));
  const renewal = [
    `The certificates of the nodes lack the name ${nodeHost}, which the proxy checks. First run:`,
    `  lockmgr renew-certificates ${shellPath(directory)}`,
  ];
  return {
    files,
    records: endpoints === null ? {} : { [clientSettings]: profileSettings(endpoints) },
    instructions: [
      `The certificate of the proxy is valid for ${hosts.join(", ")} until ${dateOf(issuer.expiry)}.`,
      ...(lost.length === 0
        ? []
        : [`It replaces the former one, and is not valid for ${lost.join(", ")}. To keep a host, name it again.`]),
      ...(isAccepted ? [] : renewal),
      ...instructions,
      ...(endpoints === null
        ? [`A node has the default port on ${hosts[0]}, so give the proxy another one.`, recordInstruction(directory)]
        : [`Each client needs LOCKMGR_ENDPOINTS=${endpoints.join()}, as in ${shellPath(directory, clientSettings)}.`]),
      ...(origins === ""
        ? []
        : [`For the console, each node needs HTTP_ORIGINS=${origins} in its lockmgr.env, and a restart.`]),
    ],
  };
});
