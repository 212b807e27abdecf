// The backups of the chart: runs the containers of its job and of its restore against real nodes.

import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "../support/nodes/ports.ts";
import { slowly, until } from "../support/patience.ts";
import { root, run } from "../support/run.ts";
import type { Bench } from "./chart-rules.ts";
import { type Container, type Release, releaseIn } from "./live.ts";
import { configValue, objectsIn } from "./objects.ts";
import { runAsPod } from "./pods.ts";
import { managerToken } from "./renders.ts";
import { writeSecrets } from "./secured.ts";

/** What stands for the paths and addresses of a pod on this machine. */
type Places = Readonly<Record<string, string>>;

const localized = (text: string, places: Places): string =>
  Object.entries(places).reduce((result, [inPod, here]) => result.replaceAll(inPod, here), text);

/** Every path in the arguments and the variables of the container must be in one of its mounts. */
function runContainer({ command, args: [program = "", ...args], env = [], volumeMounts }: Container, places: Places) {
  const isMounted = (path: string) => volumeMounts.some(({ mountPath }) => `${path}/`.startsWith(`${mountPath}/`));
  for (const text of [...args, ...env.map(({ value = "" }) => value)])
    ok(!text.startsWith("/") || isMounted(text), text);
  return run("node", [...command.slice(1), program, ...args.map((arg) => localized(arg, places))], {
    cwd: root,
    env: Object.fromEntries(env.map(({ name, value = "" }) => [name, localized(value, places)])),
  });
}

function jobIn(rendered: string): Container {
  type Job = { spec: { template: { spec: { containers: [Container] } } } };
  const cronJob = objectsIn(rendered).find(({ kind }) => kind === "CronJob");
  ok(cronJob !== undefined, "there is a CronJob");
  return (cronJob.spec.jobTemplate as Job).spec.template.spec.containers[0];
}

const service = "locks-lockmgr.default.svc.cluster.local:9090";
const acquire = (http: string, owner: string) =>
  fetch(`${http}/v1/locks/a:acquire`, { method: "POST", body: JSON.stringify({ owner, ttl_ms: 300_000 }) });
const ready = (http: string) => until("the node is ready", async () => (await fetch(`${http}/readyz`)).ok, slowly);

export async function checkBackups(bench: Bench): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-backups-"));
  try {
    await checkJob(bench, folder);
    await checkRestore(bench, folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function checkJob({ report, texts }: Bench, folder: string): Promise<void> {
  const text = (name: string): string => texts.get(`lockmgr ${name}`) ?? "";
  const backups = join(folder, "backups");
  await report.rule("the job keeps the newest backups, deletes none if it fails, and stops its proxy", async () => {
    const [GRPC_PORT, proxyPort] = [`${await freePort()}`, await freePort()];
    let stops = 0;
    const proxy = createServer((_, response) => response.end(`${++stops}`)).listen(proxyPort, "127.0.0.1");
    await once(proxy, "listening");
    const places = { [service]: `127.0.0.1:${GRPC_PORT}`, "/backups": backups, ":15020": `:${proxyPort}` };
    const backUp = () => runContainer(jobIn(text("backups")), places);
    const newest: unknown[] = [];
    const check = async (http: string): Promise<void> => {
      await ready(http);
      equal((await acquire(http, "before")).status, 200);
      for (let round = 0; round < 3; round++) {
        const { code, output } = await backUp();
        equal(code, 0, output);
        newest.push(readdirSync(backups).sort().at(-1));
      }
    };
    try {
      await runAsPod(text("backups"), "locks-lockmgr-0", check, { GRPC_PORT });
      equal((await backUp()).code, 70);
      deepEqual([readdirSync(backups).sort(), stops], [newest.slice(1), 4]);
    } finally {
      proxy.close();
    }
  });
  for (const name of ["backups with certificates", "backups with a token"])
    await report.rule(`the job has the credentials that a node requires: ${name}`, async () => {
      const [GRPC_PORT, own] = [`${await freePort()}`, mkdtempSync(join(folder, "secrets-"))];
      writeSecrets(own, text(name));
      mkdirSync(join(own, "token"));
      writeFileSync(join(own, "token", "token"), managerToken);
      const places = { "/etc/lockmgr-": `${own}/`, "/backups": join(own, "saved") };
      const backUp = () => runContainer(jobIn(text(name)), { ...places, [service]: `localhost:${GRPC_PORT}` });
      const check = async (): Promise<void> => {
        const { code, output } = await backUp();
        equal(code, 0, output);
        equal(readdirSync(places["/backups"]).length, 1);
      };
      const env = { GRPC_PORT, LISTEN_HOST: "127.0.0.1", QUORUM_TIMEOUT_MS: "60000" };
      await runAsPod(localized(text(name), places), "locks-lockmgr-0", check, env);
    });
  await report.rule("nodes expect backups only if the job exists", () => {
    const hoursIn = (name: string) => configValue(objectsIn(text(name)), "common.env", "BACKUP_AGE_MAX_HOURS");
    deepEqual(["backups", "one node"].map(hoursIn), ["3", ""]);
  });
}

async function checkRestore({ report, kubernetes }: Bench, folder: string): Promise<void> {
  const namespace = "restoring";
  const release = releaseIn(kubernetes, namespace);
  const backups = join(folder, "backups");
  const values = () => [`restore.file=${readdirSync(backups).sort().at(-1)}`, "backup.claim=backups"];
  const newVolume = () => mkdtempSync(join(folder, "volume-"));
  const initContainer = async () => (await release.statefulSet()).spec.template.spec.initContainers?.[0];

  /** Runs the init container of a pod that starts now. */
  async function restore(number: number, volume: string, from = backups) {
    const [container, founders] = [await initContainer(), mkdtempSync(join(folder, "founders-"))];
    ok(container !== undefined, "the pods have an init container");
    for (const [path, text] of await release.filesIn(container))
      writeFileSync(path.replace("/etc/lockmgr-founders", founders), text);
    const places = { "/data": volume, "/backups": from, "/etc/lockmgr-founders": founders };
    return runContainer(container, { ...places, "$(NODE_ID)": `lockmgr-${number}` });
  }
  async function restored(number: number, volume = newVolume()): Promise<string> {
    const { code, output } = await restore(number, volume);
    equal(code, 0, output);
    return volume;
  }

  await report.rule("the pods of a restore and of a backup satisfy the restricted pod policy", async () => {
    await kubernetes.must(`kubectl create namespace ${namespace}`);
    await kubernetes.must(`kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=restricted`);
    await release.apply(...values(), "backup.enabled=true");
    await kubernetes.must(`kubectl -n ${namespace} create job now --from=cronjob/lockmgr-backup`);
    await until("three nodes and the job have their pods", async () => (await release.pods()).length === 4, slowly);
  });
  await report.rule("a founder without its backup does not start, and could not create an empty cluster", async () => {
    match((await restore(0, newVolume(), newVolume())).output, /ENOENT|does not exist|no such file/);
    ok((await restore(0, newVolume(), newVolume())).code !== 0);
    equal((await release.settingsOf(0)).CREATE_CLUSTER, "false");
  });
  await report.rule("a backup is restored until the cluster exists, and then never again", async () => {
    const asPod = await newPods(release);
    const first = await restored(0, await restored(0));
    await asPod(0, first, async (http) =>
      asPod(1, await restored(1), async () => {
        await ready(http);
        equal((await acquire(http, "after")).status, 409, "the lock of the backup is held");
        const files = readdirSync(first);
        deepEqual(readdirSync(await restored(0, first)), files, "the data of a node stay as they are");
        await release.supervised(http, () =>
          until(
            "the cluster is recorded",
            async () => (await release.configMaps()).includes("lockmgr-created"),
            slowly,
          ),
        );
        const late = await restored(2);
        deepEqual(readdirSync(late), []);
        await asPod(2, late, ready);
      }),
    );
    await release.apply(...values());
    equal(await initContainer(), undefined);
    await release.helm("rollback lockmgr 1");
    deepEqual(readdirSync(await restored(0)), [], "a rollback brings only the container back");
    equal((await release.settingsOf(0)).CREATE_CLUSTER, "false");
  });
  await report.rule("only an installation with new volumes restores a backup", async () => {
    await release.helm("uninstall lockmgr");
    await rejects(release.apply(...values(), "config.CREATE_CLUSTER=true"), /delete pvc data-lockmgr-0 data-lockmgr-1/);
    await release.apply("config.CREATE_CLUSTER=true");
    match(await release.apply(...values()), /WARNING: restore\.file has no effect/);
    equal(await initContainer(), undefined);
  });
}

/** Returns a function that runs the node of a pod with its current settings, and with its peers on this machine. */
async function newPods(release: Release) {
  const ports = [await freePort(), await freePort(), await freePort()];
  return async (number: number, DATA_DIR: string, check: (http: string) => Promise<void>): Promise<void> => {
    const { RAFT_PEERS = "", ...settings } = await release.settingsOf(number);
    await runAsPod("", `lockmgr-${number}`, check, {
      ...settings,
      RAFT_PEERS: RAFT_PEERS.replaceAll(/lockmgr-(\d)\.[^,]+/g, (_, peer) => `127.0.0.1:${ports[peer]}`),
      REGION_PORT: `${ports[number]}`,
      REGION_ADDRESS: `127.0.0.1:${ports[number]}`,
      LISTEN_HOST: "127.0.0.1",
      DATA_DIR,
    });
  };
}
