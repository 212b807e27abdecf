// The values of the last release work with today's charts, and its installation can be upgraded. Its charts come from
// the history of the repository.

import { deepEqual, equal, ok } from "node:assert/strict";
import { copyFileSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseYaml } from "@redocly/openapi-core";
import { buildRelease, lastRelease, releases } from "../../tools/releases.ts";
import { root, run } from "../support/run.ts";
import type { Bench } from "./chart-rules.ts";
import { unvalidated } from "./kubernetes.ts";
import { releaseIn } from "./live.ts";
import { submit } from "./objects.ts";

type Values = Readonly<Record<string, unknown>>;

interface Schema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
}

/** Some keys exclude or hide others. So each chart is rendered with all keys except those of one list, in turn. */
const charts: Readonly<Record<string, readonly (readonly string[])[]>> = {
  lockmgr: [
    ["tls.existingSecret", "access.existingSecret", "development", "access.keys", "restore.file"],
    ["tls.certManager", "access.file", "access.keys.configMap", "restore.file"],
    ["tls.certManager", "access.file", "access.keys.fromKubernetes", "join", "config.CREATE_CLUSTER"],
  ],
  "lockmgr-istio": [[], ["nodeTls"]],
};

/** Values for the keys where an arbitrary one of the right type would be invalid. */
const examples: Values = {
  "access.file.principals": {
    a: {
      certificates: ["a"],
      tokens: [`sha256:${"0".repeat(64)}`],
      subjects: ["a"],
      see: [""],
      hold: [""],
      manage: [""],
      limits: {},
    },
  },
  "config.AUDIT": "writes",
  "config.CREATE_CLUSTER": "false",
  "config.FIRST_TOKEN": "clock",
  "config.PEER_TLS_MODE": "optional",
  "config.X_REQUEST_ID_UNIQUE": "false",
  "image.digest": `sha256:${"0".repeat(64)}`,
  "join[]": "a:9090",
  maxOldSpaceMiB: 512,
  "networkPolicy.issuerCidrs[]": "10.1.0.0/16",
  "networkPolicy.regionCidrs[]": "10.1.0.0/16",
  regionId: "here",
  "regionService.address": "a:9091",
  "regionService.loadBalancerSourceRanges[]": "10.1.0.0/16",
  "tolerations[]": { operator: "Exists" },
};

/** The chart lockmgr needs this without `tls` and `access`. */
const opened = (chart: string): string => (chart === "lockmgr" ? "--set openAccess=true" : "");

export async function checkReleases(bench: Bench): Promise<void> {
  const scratch = mkdtempSync(join(tmpdir(), "lockmgr-charts-"));
  try {
    const archive = join(scratch, "charts.tar");
    const { code, output } = await run("git", ["archive", `--output=${archive}`, `${releases[lastRelease]}:helm`], {
      cwd: root,
    });
    equal(code, 0, `cannot read release ${lastRelease}; in a shallow clone, run \`git fetch --unshallow\`\n${output}`);
    equal((await run("tar", ["-xf", archive], { cwd: scratch })).code, 0);
    for (const chart of Object.keys(charts)) await checkValues(bench, join(scratch, chart));
    await checkUpgrade(bench, scratch);
    await bench.report.rule("files/added-values.yaml has the default of every value that the release lacks", () => {
      for (const chart of Object.keys(charts)) {
        const today = read(root, "helm", chart, "values.yaml");
        const added = read(root, "helm", chart, "files", "added-values.yaml");
        checkContains(added, addedTo(read(scratch, chart, "values.yaml"), today));
        checkContains(today, added);
      }
    });
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** `old` is the folder of a released chart. */
async function checkValues({ report, kubernetes }: Bench, old: string): Promise<void> {
  const chart = basename(old);
  const today = join(root, "helm", chart);
  const schema: Schema = read(old, "values.schema.json");
  await report.rule(`the schema of ${chart} allows everything that it allowed in ${lastRelease}`, () =>
    checkSchema(schema, read(today, "values.schema.json"), ""),
  );

  // `helm upgrade --reuse-values` replaces the defaults of the new chart by those of the installed one.
  const reusing = `${old}-reusing`;
  cpSync(today, reusing, { recursive: true });
  copyFileSync(join(old, "values.yaml"), join(reusing, "values.yaml"));
  for (const [index, without] of (charts[chart] ?? []).entries()) {
    const values = sample(schema, read(old, "values.yaml"), "", without);
    writeFileSync(join(old, `values-every-key-${index + 1}.yaml`), JSON.stringify(values));
  }
  const accepted = new Set<string>();
  for (const file of readdirSync(old).filter((name) => /^values.*\.yaml$/.test(name))) {
    await report.rule(
      `${chart}/${file} of ${lastRelease} renders valid objects, also with its old defaults`,
      async () => {
        const render = (folder: string) =>
          kubernetes.must(`helm template locks '${folder}' -n rendered -f '${join(old, file)}' ${opened(chart)}`);
        for (const manifest of [await render(today), await render(reusing)])
          await submit(kubernetes, manifest, { namespace: "rendered", accepted });
      },
    );
  }
}

/** `old` is the folder with both charts of a release. */
async function checkUpgrade({ report, kubernetes }: Bench, old: string): Promise<void> {
  const namespace = `release-${lastRelease}`;
  for (const [chart, values] of [
    ["lockmgr", `-f '${join(old, "lockmgr", "values-us-east.yaml")}'`],
    ["lockmgr-istio", `--set 'regions[0].serviceName=lockmgr,regions[0].namespace=${namespace}'`],
  ] as const) {
    await report.rule(
      `an installed ${chart} of ${lastRelease} is upgraded, with and without --reuse-values`,
      async () => {
        const helm = `helm -n ${namespace}`;
        await kubernetes.must(
          `${helm} install ${chart} '${join(old, chart)}' --create-namespace ${values} ${opened(chart)} ${unvalidated}`,
        );
        await kubernetes.must(`${helm} upgrade ${chart} helm/${chart} --reuse-values`);
        await kubernetes.must(`${helm} upgrade ${chart} helm/${chart} ${values} ${opened(chart)}`);
        if (chart !== "lockmgr") {
          const manifest = (revision: number) =>
            kubernetes.must(`${helm} get manifest ${chart} --revision ${revision}`);
          return equal(
            await manifest(2),
            await manifest(3),
            "--reuse-values gives other objects than the new defaults",
          );
        }
        // No pod has become ready, so the cluster may not exist yet.
        const { CREATE_CLUSTER = "" } = await releaseIn(kubernetes, namespace).settingsOf(0);
        equal(CREATE_CLUSTER, "true");
        // A pod that still has the old image reads the new settings when it restarts.
        const program = join(await buildRelease(lastRelease), "dist", "src", "cli", "main.js");
        const env = { CREATE_CLUSTER };
        const { code, output } = await run(process.execPath, [program, "serve", "--check"], { cwd: old, env });
        equal(code, 0, output);
      },
    );
  }
}

/** Today's schema may have more keys, more types, more choices and wider ranges. Every other constraint must be the same. */
function checkSchema(old: Schema, today: Schema | undefined, path: string): void {
  ok(today !== undefined, `${path} is not allowed any more`);
  const free = ["description", "properties", "patternProperties", "items", "type", "enum", "minimum", "maximum"];
  for (const [keyword, constraint] of Object.entries(today)) {
    const was = (old as Values)[keyword];
    if (keyword === "additionalProperties" && typeof constraint === "object" && typeof was === "object")
      checkSchema(was as Schema, constraint, `${path}.*`);
    else if (!free.includes(keyword)) deepEqual(constraint, was, `${path}: ${keyword} has changed`);
  }
  ok(
    today.type === undefined || [old.type].flat().every((type) => [today.type].flat().includes(type)),
    `${path} has fewer types`,
  );
  ok(
    today.enum === undefined || old.enum?.every((choice) => today.enum?.includes(choice)),
    `${path} has fewer choices`,
  );
  ok((today.minimum ?? -Infinity) <= (old.minimum ?? -Infinity), `${path} has a higher minimum`);
  ok((today.maximum ?? Infinity) >= (old.maximum ?? Infinity), `${path} has a lower maximum`);
  if (old.items !== undefined) checkSchema(old.items, today.items, `${path}[]`);
  for (const group of ["properties", "patternProperties"] as const)
    for (const [key, schema] of Object.entries(old[group] ?? {}))
      checkSchema(schema, today[group]?.[key], `${path}.${key}`);
}

/** A value that sets every key of a schema and turns every switch on. It keeps the defaults that are not empty. */
function sample(schema: Schema, preset: unknown, path: string, without: readonly string[]): unknown {
  if (path in examples) return examples[path];
  if (schema.properties !== undefined) {
    const entries = Object.entries(schema.properties).flatMap(([key, inner]) => {
      const below = path === "" ? key : `${path}.${key}`;
      return without.includes(below)
        ? []
        : [[key, sample(inner, (preset as Values | undefined)?.[key], below, without)]];
    });
    return Object.fromEntries(entries);
  }
  if (typeof preset === "object" ? Object.keys(preset ?? {}).length > 0 && !schema.items?.properties : preset)
    return preset;
  if (schema.items !== undefined) return [sample(schema.items, undefined, `${path}[]`, without)];
  if (schema.enum !== undefined) return schema.enum.at(-1);
  if (schema.type === "boolean") return true;
  if (schema.type === "integer") return schema.minimum;
  if (schema.type === "object") return "additionalProperties" in schema ? { a: "b" } : {};
  return "a";
}

/** The part of today's values that the released ones lack. */
function addedTo(released: Values, today: Values): Values {
  const entries = Object.entries(today).flatMap(([key, value]) => {
    if (!(key in released)) return [[key, value]];
    if (typeof value !== "object" || value === null || Array.isArray(value)) return [];
    const added = addedTo(released[key] as Values, value as Values);
    return Object.keys(added).length > 0 ? [[key, added]] : [];
  });
  return Object.fromEntries(entries);
}

function checkContains(whole: Values | undefined, part: Values): void {
  for (const [key, value] of Object.entries(part)) {
    if (value?.constructor === Object && Object.keys(value).length > 0)
      checkContains(whole?.[key] as Values, value as Values);
    else deepEqual({ [key]: whole?.[key] }, { [key]: value });
  }
}

function read(...path: readonly string[]): Values {
  return parseYaml(readFileSync(join(...path), "utf8")) as Values;
}
