// Machines for the runbook, below the working directory. Each NAME.example has a network namespace on one bridge, and
// its own /etc, /opt, /var/lib and /usr/local. Small scripts take the place of ssh, scp and systemctl.

import { equal } from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { run } from "../../support/run.ts";
import { program } from "../secure-cluster.ts";

const base = process.cwd();
const names = ["n1", "n2", "n3", "n4", "n5", "n6", "app"];
/** RFC 5737 */
const addressOf = (name: string): string => `192.0.2.${names.indexOf(name) + 1}`;

export const pathOn = (name: string, path: string): string => resolve("hosts", `${name}.example`, path);

const scripts = {
  lockmgr: `exec "${process.execPath}" "${program}" "$@"`,
  ssh: `host=\${1#*@}; shift; cd "${base}/hosts/$host"
    mounts='for folder in etc opt var/lib usr/local; do mount --bind $folder /$folder; done; cd home'
    exec nsenter --net="../$host.net" unshare --mount env -i PATH="/usr/local/bin:$PATH" bash -ec "$mounts; $*"`,
  scp: `to=\${!#}; to=\${to#*@}; path=\${to#*:}; [[ $path = /* ]] || path=/home/$path
    exec cp "\${@:1:$#-1}" "${base}/hosts/\${to%%:*}$path"`,
  // The node gets the user, the state directory, the variables and the command of the installed unit.
  systemctl: `unit() { sed -n "s/^$1=//p" /etc/systemd/system/lockmgr.service; }
    case $1 in
      start | enable)
        mkdir -p /var/lib/lockmgr; chown -R lockmgr: /var/lib/lockmgr
        export THREADS=shared $(unit Environment) $(cat /etc/lockmgr/lockmgr.env)
        exec >> log 2>&1; cd "$(unit WorkingDirectory)"
        (setpriv --reuid "$(unit User)" --regid lockmgr --clear-groups $(unit ExecStart) &
          echo $! > /var/lib/pid; wait; rm /var/lib/pid) & ;;
      stop | disable) kill "$(cat /var/lib/pid)"; while [ -e /var/lib/pid ]; do sleep 0.1; done ;;
    esac`,
};

export const attempt = (script: string) =>
  run("bash", ["-ec", script], { env: { PATH: `${base}/bin:${process.env.PATH}` } });

export async function shell(script: string): Promise<string> {
  const { code, output } = await attempt(script);
  equal(code, 0, `${script}\n${output}`);
  return output;
}

export const on = (name: string, commands: readonly string[]): Promise<string> =>
  shell(`ssh ${name}.example '${commands.join("\n").replaceAll("'", "'\\''")}'`);

/** Gives a machine empty disks, and the archive in its home. */
export const reinstall = (name: string): Promise<string> =>
  shell(`rm -rf "${pathOn(name, "")}"; mkdir "${pathOn(name, "")}"; cd "${pathOn(name, "")}"
    mkdir -p etc/systemd/system opt var/lib usr/local/bin home/cluster
    cp ../hosts ../nsswitch.conf etc; ln "${base}"/lockmgr-*.tar.gz* home
    printf 'root:x:0:0:::\\nlockmgr:x:900:900:::\\n' > etc/passwd; printf 'root:x:0:\\nlockmgr:x:900:\\n' > etc/group`);

export async function createHosts(): Promise<void> {
  equal(process.pid, 1, "this changes mounts and networks, so it needs the namespaces of runbook.nightly.test.ts");
  for (const folder of ["bin", "hosts"]) mkdirSync(folder);
  for (const [name, text] of Object.entries(scripts))
    writeFileSync(`bin/${name}`, `#!/bin/bash -e\n${text}\n`, { mode: 0o755 });
  writeFileSync(
    "hosts/hosts",
    `127.0.0.1 localhost\n${names.map((name) => `${addressOf(name)} ${name}.example\n`).join("")}`,
  );
  writeFileSync("hosts/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n");
  await shell(`for file in hosts nsswitch.conf; do mount --bind hosts/$file /etc/$file; done
    [ ! -d /var/run/nscd ] || mount -t tmpfs none /var/run/nscd
    ip link set lo up; ip link add name lan up type bridge; ip address add 192.0.2.100/24 dev lan`);
  for (const name of names) {
    await shell(`touch hosts/${name}.example.net
      unshare --net=hosts/${name}.example.net sh -ec 'ip link add name eth0 type veth peer name to-${name} netns 1
        ip address add ${addressOf(name)}/24 dev eth0; ip link set eth0 up; ip link set lo up'
      ip link set to-${name} master lan up`);
    await reinstall(name);
  }
}
