// `npm run charts`: renders the charts with helm, every values file and every switch. A real API server must accept the
// output, which must also match the files in `goldens`. Invalid values must be rejected. UPDATE_GOLDENS=1 writes the
// files in `goldens` again; review them as a diff.

import { deepEqual, doesNotThrow, equal, match, notEqual, ok, rejects } from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { variables } from "../../src/config/table.ts";
import { settingsOf } from "../server/config/builders.ts";
import { slowly, until } from "../support/patience.ts";
import { newReport } from "../support/report.ts";
import { root, run } from "../support/run.ts";
import { checkAlerts } from "./alerts.ts";
import { checkBackups } from "./backups.ts";
import { type Bench, checkRegions, checkRouting, checkUpgrades } from "./chart-rules.ts";
import { checkFounding } from "./founding.ts";
import { checkInstallation } from "./installing.ts";
import { checkKeySets } from "./key-sets.ts";
import { goRuntime, type Kubernetes, startKubernetes } from "./kubernetes.ts";
import { checkMesh } from "./mesh.ts";
import { objectsIn, submit } from "./objects.ts";
import { runAsPod } from "./pods.ts";
import { checkReleases } from "./released.ts";
import { type Render, refused, renders } from "./renders.ts";
import { checkScaling } from "./scaling.ts";
import { checkScheduling } from "./scheduling.ts";
import { checkSecured } from "./secured.ts";
import { checkSecurity } from "./security.ts";
import { checkSpellings } from "./spellings.ts";
import { checkSystemd } from "./systemd.ts";
import { withTools } from "./tools.ts";
import { checkSilentMembers, checkStoppedUpgrade, checkUnsupervised, checkUpdating } from "./updating.ts";

const goldens = join(root, "test", "deploy", "goldens");
const report = newReport();
await checkFiles();
await checkSystemd(report);
await withTools(report, "Prometheus loads the alert rules", () => checkAlerts(report));
await withTools(report, "the charts work with helm and Kubernetes", async () => checkCharts(await startKubernetes()));
console.log(`\n${report.sum()}`);
process.exit(report.failures() > 0 ? 1 : 0);

async function checkCharts(kubernetes: Kubernetes): Promise<void> {
  const template = ({ chart, release, namespace, args }: Render) =>
    run("helm", ["template", release, join("helm", chart), "--namespace", namespace, ...args], {
      cwd: root,
      env: goRuntime,
    });
  for (const chart of ["lockmgr", "lockmgr-istio"]) {
    await report.rule(`helm lint --strict ${chart}`, async () => {
      await kubernetes.must(`helm lint --strict helm/${chart} ${chart === "lockmgr" ? "--set openAccess=true" : ""}`);
    });
  }
  const texts = new Map<string, string>();
  const accepted = new Set<string>();
  for (const render of renders) {
    await report.rule(`renders valid objects: ${render.name}`, async () => {
      const { code, output, stdout } = await template(render);
      equal(code, 0, output);
      texts.set(render.name, stdout);
      await submit(kubernetes, stdout, { namespace: render.namespace, accepted });
      // Helm leaves an empty line after each object.
      if (render.golden) compareWithGolden(render.name, stdout.replaceAll(/\n+(?=---\n|$)/g, "\n"));
    });
  }
  const bench = { report, kubernetes, texts };
  await checkValidation(bench);
  for (const render of refused) {
    await report.rule(`rejects: ${render.name}`, async () => {
      const { code, output } = await template(render);
      notEqual(code, 0, output);
      match(output, render.error);
    });
  }
  await checkRules(texts);
  await checkRegions(bench);
  await checkRouting(bench);
  await checkMesh(report);
  // These groups are independent of each other.
  await Promise.all([
    checkScaling(bench),
    checkUpgrades(bench).then(() => checkInstallation(bench)),
    checkReleases(bench),
    checkFounding(bench).then(() => checkKeySets(bench)),
    checkBackups(bench).then(() => checkSpellings(bench)),
    checkUpdating(bench).then(() => checkStoppedUpgrade(bench)),
    checkSilentMembers(bench).then(() => checkUnsupervised(bench)),
    checkSecurity(report, texts)
      .then(() => checkSecured(report, texts))
      .then(() => checkNodes(texts)),
  ]);
  // The last one, because the scheduler changes the status of all pods.
  await checkScheduling(bench);
  kubernetes.stop();
}

/** Shows that the validation above is effective, also for custom resources. */
async function checkValidation({ kubernetes, texts }: Bench): Promise<void> {
  await report.rule("the API server rejects invalid objects", async () => {
    for (const [name, right, wrong, error] of [
      ["lockmgr-defaults", "minReadySeconds", "minReadySecond", /minReadySecond: field not declared/],
      ["lockmgr-defaults", "Policy: Parallel", "Policy: Sideways", /podManagementPolicy: Invalid value/],
      ["lockmgr-defaults", "name: region", "name: a-name-that-is-too-long", /no more than 15 characters/],
      ["lockmgr-defaults", "cpu: 500m", "cpu: half", /quantities must match/],
      ["lockmgr a monitor", "honorLabels", "honorLabel", /honorLabel: field not declared/],
      ["lockmgr certificates of cert-manager", "algorithm: ECDSA", "algorithm: ROT13", /Unsupported value: "ROT13"/],
      ["lockmgr-istio-command", "interval: 5s", "interval: 0s", /must be a valid duration greater than 1ms/],
    ] as const) {
      const text = texts.get(name) ?? "";
      ok(text.includes(right), right);
      await rejects(submit(kubernetes, text.replaceAll(right, wrong), { namespace: "default" }), error, wrong);
    }
  });
}

function compareWithGolden(name: string, text: string): void {
  const file = join(goldens, `${name}.yaml`);
  if (process.env.UPDATE_GOLDENS === "1" || !existsSync(file)) {
    equal(process.env.CI === "true" && !existsSync(file), false, `${file} is missing`);
    mkdirSync(goldens, { recursive: true });
    writeFileSync(file, text);
  }
  const [was, is] = [readFileSync(file, "utf8").split("\n"), text.split("\n")];
  const line = is.findIndex((text, index) => text !== was[index]);
  if (line >= 0 || was.length !== is.length)
    throw new Error(
      `differs from ${file} in line ${line + 1}:\n- ${was[line]}\n+ ${is[line]}\nUPDATE_GOLDENS=1 npm run charts updates the file`,
    );
}

/** Checks that need no helm. */
async function checkFiles(): Promise<void> {
  await report.rule("the chart supports exactly the settings of a node, except those that it sets itself", () => {
    const schema = JSON.parse(readFileSync(join(root, "helm", "lockmgr", "values.schema.json"), "utf8"));
    const fixed = ["NODE_ID", "REGION_ID", "CLUSTER_ID", "GRPC_PORT", "HTTP_PORT", "REGION_PORT", "RAFT_PEERS"];
    const others = [...fixed, "REGION_PEERS", "REGION_ADDRESS", "JOIN", "DATA_DIR", "LOOPBACK_FALLBACK"];
    const security = variables.filter((name) => /^(PEER_)?TLS_(CERT|KEY|CA)$|^OPEN_ACCESS$|_FILE$/.test(name));
    deepEqual(
      [...Object.keys(schema.properties.config.properties), ...others, ...security].sort(),
      [...variables].sort(),
    );
  });
  await report.rule("every template begins by adding the values that a release lacks", () => {
    // The templates share their values, so rendering shows an omission only in the one that helm renders first.
    for (const chart of ["lockmgr", "lockmgr-istio"]) {
      const folder = join(root, "helm", chart, "templates");
      for (const file of readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) =>
        /\.(yaml|txt)$/.test(name),
      ))
        ok(readFileSync(join(folder, file), "utf8").startsWith(`{{- include "${chart}.addValues" . -}}`), file);
    }
  });
  await report.rule("the appVersion of both charts is the version of the package", () => {
    const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
    for (const chart of ["lockmgr", "lockmgr-istio"])
      match(
        readFileSync(join(root, "helm", chart, "Chart.yaml"), "utf8"),
        new RegExp(`^appVersion: "?${version}"?$`, "m"),
      );
  });
}

/** Rules for the rendered texts beyond valid syntax. */
async function checkRules(texts: ReadonlyMap<string, string>): Promise<void> {
  const text = (name: string): string => texts.get(name) ?? "";
  await report.rule("the peers of every node are the other nodes of its region", () => {
    for (const [name, nodes] of [
      ["lockmgr-defaults", 3],
      ["lockmgr five nodes", 5],
      ["lockmgr one node", 1],
    ] as const) {
      const lists = [...text(name).matchAll(/^ {2}locks-lockmgr-(\d)\.env: \|\n {4}RAFT_PEERS=(.*)$/gm)];
      equal(lists.length, nodes, name);
      for (const [, number = "", peers = ""] of lists) {
        const configured = [...peers.matchAll(/(?:^|,)locks-lockmgr-(\d):locks-lockmgr-\1\./g)].map(
          ([, other]) => other,
        );
        deepEqual(
          configured,
          Array.from({ length: nodes }, (_, other) => `${other}`).filter((other) => other !== number),
        );
      }
    }
  });
  const founder = (name: string, pod = "locks-lockmgr-0") => {
    const files = objectsIn(text(name)).flatMap(({ data }) => Object.entries(data ?? {}));
    const own = ["common.env", `${pod}.env`].map((file) => files.find(([name]) => name === file)?.[1]);
    return settingsOf([], { ...parseEnv(own.join("\n")), NODE_ID: pod, OPEN_ACCESS: "true" }).config.node;
  };
  await report.rule("tokens begin with the time, unless the values say otherwise", () => {
    ok((founder("lockmgr-defaults").counter ?? 0) > 1e12);
    equal(founder("lockmgr settings").counter, undefined);
  });
  await report.rule("founders wait for each other, also across regions, unless the values say otherwise", () => {
    for (const name of ["lockmgr-defaults", "lockmgr a region by address"])
      equal(founder(name).needsAllFounders, true, name);
    for (const node of [founder("lockmgr a quorum of founders"), founder("lockmgr-us-east", "lockmgr-us-east-0")])
      deepEqual([node.founding, node.needsAllFounders], ["afterAsking", undefined]);
  });
  await report.rule("nodes and their metrics get the region `default` unless they join without regionId", () => {
    for (const [name, regions] of [
      ["lockmgr a monitor", ["default", "default"]],
      ["lockmgr joining the region default", ["default", "default"]],
      ["lockmgr joining without a region", null],
    ] as const)
      deepEqual(text(name).match(/(?<=^ +(REGION_ID=|replacement: "))\w*/gm), regions, name);
  });
  await report.rule("the nodes find each other while they are not ready, as a learner is", () => {
    const services = objectsIn(text("lockmgr regions elsewhere")).filter(
      ({ kind, spec }) => kind === "Service" && JSON.stringify(spec.ports).includes('"targetPort":"region"'),
    );
    deepEqual(
      services.map(({ spec }) => spec.publishNotReadyAddresses),
      [true, true, true, true],
    );
  });
  await report.rule("a node accepts the names of its peers in Kubernetes", () => {
    const files = objectsIn(text("lockmgr-us-east")).flatMap(({ data }) => Object.entries(data ?? {}));
    const own = files.filter(([name]) => ["common.env", "lockmgr-us-east-1.env"].includes(name));
    equal(own.length, 2);
    const env = {
      ...parseEnv(own.map(([, lines]) => lines).join("\n")),
      NODE_ID: "lockmgr-us-east-1",
      OPEN_ACCESS: "true",
    };
    doesNotThrow(() => settingsOf([], env));
  });
  await report.rule("the liveness probe checks only the process, and the readiness probe requires a leader", () => {
    const probe = (name: string) =>
      new RegExp(`${name}:\\n\\s+httpGet:\\n\\s+path: (\\S+)`).exec(text("lockmgr-defaults"))?.[1];
    deepEqual(["startupProbe", "livenessProbe", "readinessProbe"].map(probe), ["/healthz", "/healthz", "/readyz"]);
  });
  await report.rule("the charts render no timeouts that could cancel a request", () => {
    for (const [name, rendered] of texts) {
      ok(!/^\s*(timeout|perTryTimeout):/m.test(rendered), name);
    }
  });
}

/** Starts nodes with the rendered configuration. */
async function checkNodes(texts: ReadonlyMap<string, string>): Promise<void> {
  const text = (name: string): string => texts.get(name) ?? "";
  await report.rule(
    "a node starts with the configuration of the chart, and knows its group and the other regions",
    () =>
      runAsPod(text("lockmgr-us-east"), "lockmgr-us-east-1", async (http) => {
        const status = (await (await fetch(`${http}/v1/status`)).json()) as Record<string, unknown>;
        deepEqual([status.nodeId, status.clusterSize], ["lockmgr-us-east-1", 3]);
        match(await (await fetch(`${http}/metrics`)).text(), /^lockmgr_region_reachable\{region="us-west"\} 0$/m);
      }),
  );
  await report.rule("a node exports every metric that the dashboard and the alerts use", () =>
    runAsPod(text("lockmgr-us-east"), "lockmgr-us-east-0", async (http) => {
      const metrics = await (await fetch(`${http}/metrics`)).text();
      for (const file of ["grafana/dashboards/lockmgr.json", "prometheus/rules.yml"]) {
        const names = readFileSync(join(root, "deploy", file), "utf8").match(/\blockmgr_[a-z_]+/g) ?? [];
        ok(names.length > 0, file);
        for (const name of names) match(metrics, new RegExp(`^(# TYPE )?${name}\\b`, "m"), `${file}: ${name}`);
      }
    }),
  );
  await report.rule("the labels of a metric are not overwritten by the labels of its target", () =>
    runAsPod(text("lockmgr-us-east"), "lockmgr-us-east-0", async (http) => {
      const metrics = await (await fetch(`${http}/metrics`)).text();
      const labels = new Set([...metrics.matchAll(/[{,]([a-z_]+)="/g)].map(([, label = ""]) => label));
      for (const [config, given, honours] of [
        [
          readFileSync(join(root, "deploy", "prometheus", "prometheus.yml"), "utf8"),
          /target_label: (\S+)/g,
          /^ {4}honor_labels: true$/m,
        ],
        [text("lockmgr a monitor"), /targetLabel: (\S+)/g, /^ {6}honorLabels: true$/m],
      ] as const) {
        const both = [...config.matchAll(given)].map(([, label = ""]) => label).filter((label) => labels.has(label));
        deepEqual(both, ["region"], "labels that both the node and its target set");
        match(config, honours);
      }
    }),
  );
  await report.rule("a node that joins without regionId continues with a volume of the region `default`", async () => {
    const DATA_DIR = mkdtempSync(join(tmpdir(), "lockmgr-volume-"));
    const acquireIn = (name: string, owner: string, status: number) =>
      runAsPod(
        text(name).replaceAll("far:9090,", ""),
        "locks-lockmgr-0",
        async (http) => {
          await until("the node is ready", async () => (await fetch(`${http}/readyz`)).ok, slowly);
          const body = JSON.stringify({ owner, ttl_ms: 300_000 });
          const response = await fetch(`${http}/v1/locks/a:acquire`, { method: "POST", body });
          equal(response.status, status, await response.text());
        },
        { DATA_DIR },
      );
    try {
      await acquireIn("lockmgr one node", "first", 200);
      await acquireIn("lockmgr joining without a region", "second", 409);
    } finally {
      rmSync(DATA_DIR, { recursive: true, force: true });
    }
  });
  await report.rule("the program of `helm test` succeeds on a node with the configuration of the chart", () =>
    runAsPod(text("lockmgr-development"), "locks-lockmgr-0", async (http) => {
      const program = readFileSync(join(root, "helm", "lockmgr", "files", "test.mjs"), "utf8");
      ok(text("lockmgr-development").includes("command: [node, --input-type=module, --eval]"));
      const { code, output } = await run("node", ["--input-type=module", "--eval", program, "--", http], {
        withinMs: 600_000,
      });
      equal(code, 0, output);
      equal(output.match(/^ok /gm)?.length, 4, output);
    }),
  );
}
