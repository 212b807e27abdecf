// Runs the rules for proxies, names and the authorities of the system in network and mount namespaces of their own.
// Only the loopback interface exists there, and /etc has the test's files, so nothing reaches the machine's network or
// its resolver. The addresses 192.0.2.0/24 (RFC 5737) stand for other machines.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { findOrInstall, iproute, tinyproxy } from "../../../support/debian.ts";
import { has, type Need } from "../../../support/needs.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { patienceMs } from "../../../support/patience.ts";
import type { Report } from "../../../support/report.ts";
import { run } from "../../../support/run.ts";

/** The argument of `main.ts`. */
export interface Plan {
  /** The command of each language. */
  readonly drivers: Readonly<Record<string, readonly string[]>>;
  /** Only the rules that contain it run. */
  readonly word: string;
  readonly tinyproxy: string;
  /** The file with the certificate authorities of the system. */
  readonly authoritiesFile: string;
}

const etc = {
  "resolv.conf": "nameserver 127.0.0.1\noptions timeout:30\n",
  "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
  hosts: "127.0.0.1 localhost\n",
};

const main = fileURLToPath(new URL("main.js", import.meta.url));

export async function runInNamespace(report: Report, drivers: Plan["drivers"], word: string): Promise<void> {
  const skip = (reason: Need) => report.skip("the rules for proxies, names and authorities in all clients", reason);
  if (!has("namespaces")) return skip("namespaces");
  const ip = await findOrInstall(iproute);
  if (ip.folder === null) return skip(ip.reason);
  const proxy = await findOrInstall(tinyproxy);
  if (proxy.folder === null) return skip(proxy.reason);
  const cwd = temporaryDirectory();
  for (const [name, text] of Object.entries(etc)) writeFileSync(join(cwd, name), text);
  mkdirSync(join(cwd, "certs"));
  const script = [
    `${ip.folder}/ip link set lo up`,
    `${ip.folder}/ip address add 192.0.2.1/24 dev lo`,
    ...Object.keys(etc).map((name) => `mount --bind ${name} /etc/${name}`),
    "mount --bind certs /etc/ssl/certs",
    // The C library would ask the machine's cache of names through this folder.
    "{ [ ! -d /var/run/nscd ] || mount -t tmpfs none /var/run/nscd; }",
    'exec env -i PATH="$PATH" "$@"',
  ].join(" && ");
  const asRoot = process.getuid?.() === 0 ? [] : ["--map-root-user"];
  const unshare = [...asRoot, "--net", "--mount", "--propagation", "private", "sh", "-c", script, "sh"];
  const plan: Plan = {
    drivers,
    word,
    tinyproxy: join(proxy.folder, tinyproxy.program),
    authoritiesFile: join(cwd, "certs", "ca-certificates.crt"),
  };
  const args = [...unshare, process.execPath, main, JSON.stringify(plan)];
  report.program("networks", await run("unshare", args, { cwd, withinMs: 10 * patienceMs }));
}
