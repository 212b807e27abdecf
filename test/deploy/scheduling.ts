// Where the real scheduler puts the pods of the regions, and which image they need there.

import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { slowly, until } from "../support/patience.ts";
import type { Bench } from "./chart-rules.ts";
import { unvalidated } from "./kubernetes.ts";

interface Pod {
  readonly spec: { readonly nodeName?: string };
  readonly status: { readonly conditions?: readonly { readonly type: string }[] };
}

/** The number of machines in each pool. A taint keeps the pods of other checks away. */
const pools = { desktop: 1, spread: 3, production: 1 } as const;
/** About what Kubernetes, Istio and the sidecars leave of a machine with 4 CPUs and 8 GiB. */
const allocatable = { cpu: "1800m", memory: "4Gi", pods: "110" };

export async function checkScheduling({ report, kubernetes }: Bench): Promise<void> {
  const { call, must } = kubernetes;
  for (const [pool, count] of Object.entries(pools)) {
    for (let number = 0; number < count; number++) {
      const name = `${pool}-${number}`;
      const metadata = { name, labels: { "kubernetes.io/hostname": name } };
      const machine = JSON.stringify({ apiVersion: "v1", kind: "Node", metadata });
      const path = `/api/v1/nodes/${name}`;
      // The scheduler would prefer the large machine, unless the chart spreads the pods.
      const status = { allocatable: { ...allocatable, ...(number === 1 && { cpu: "64", memory: "256Gi" }) } };
      equal((await call("PATCH", `${path}?fieldManager=test`, machine)).status, 201);
      equal((await call("PATCH", `${path}/status`, { status })).status, 200);
      equal((await call("PATCH", path, { spec: { taints: [{ key: pool, effect: "NoSchedule" }] } })).status, 200);
    }
  }
  kubernetes.startScheduler();

  async function install(pool: keyof typeof pools, region: string, flags = "") {
    const namespace = `${pool}-${region}`;
    const values = `-f helm/lockmgr/values-${region}.yaml --set 'tolerations[0].key=${pool}' ${flags}`;
    const notes = await must(
      `helm upgrade --install lockmgr-${region} helm/lockmgr ${values} -n ${namespace} --create-namespace ${unvalidated}`,
    );
    let pods: readonly Pod[] = [];
    await until(
      "the scheduler has examined all pods",
      async () => {
        pods = JSON.parse((await call("GET", `/api/v1/namespaces/${namespace}/pods`)).body).items;
        return pods.filter(({ status }) => status.conditions?.some(({ type }) => type === "PodScheduled")).length === 3;
      },
      slowly,
    );
    return { notes, machines: pods.flatMap(({ spec }) => spec.nodeName ?? []).sort() };
  }

  await report.rule("two regions fit on one machine, and the notes say what production needs", async () => {
    for (const region of ["us-east", "us-west"]) {
      const { notes, machines } = await install("desktop", region);
      deepEqual(machines, ["desktop-0", "desktop-0", "desktop-0"]);
      match(notes, /For production, set antiAffinity=hard.*For production, push the image/s);
    }
  });
  await report.rule("the pods of a region spread over several machines", async () => {
    deepEqual((await install("spread", "eu-west")).machines, ["spread-0", "spread-1", "spread-2"]);
  });
  await report.rule("with the values for production, two nodes never share a machine", async () => {
    const { notes, machines } = await install("production", "us-east", "--set antiAffinity=hard,image.repository=a/b");
    deepEqual(machines, ["production-0"]);
    doesNotMatch(notes, /For production/);
  });
  await report.rule("only the local image has the tag `latest` by default", async () => {
    for (const [flags, expected] of [
      ["", /^lockmgr:latest$/],
      ["--set image.tag=mine", /^lockmgr:mine$/],
      ["--set image.repository=example/lockmgr", /^example\/lockmgr:\d+\.\d+\.\d+$/],
    ] as const) {
      const text = await must(`helm template locks helm/lockmgr -f helm/lockmgr/values-us-east.yaml ${flags}`);
      match([...new Set(text.match(/(?<=^ +image: ).*/gm))].join(), expected);
    }
  });
}
