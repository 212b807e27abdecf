// The chart must understand a value as its receiver does, however it is written. The spellings of settings are those
// that the table of the node accepts, so a new setting or synonym is tested without a change here.

import { deepEqual, equal, ok } from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { unquoted } from "../../src/config/kinds.ts";
import { table, type Variable, variables } from "../../src/config/table.ts";
import { root } from "../support/run.ts";
import type { Bench } from "./chart-rules.ts";
import { objectsIn, submit } from "./objects.ts";

/** Renders the chart with a values file of this content. */
type Template = (values: string) => Promise<string>;

export async function checkSpellings({ report, kubernetes }: Bench): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-values-"));
  const file = join(folder, "values.yaml");
  const template: Template = (values) => {
    writeFileSync(file, values);
    return kubernetes.must(`helm template locks helm/lockmgr --set openAccess=true -f '${file}'`);
  };
  await report.rule("the heap is half of the memory limit, for every form of a quantity", async () => {
    for (const [quantity, heapMiB] of quantities) {
      const manifest = await template(`
        resources: { requests: { cpu: 0.5, memory: 0 }, limits: { cpu: 1e3, memory: ${quantity} } }
        persistence: { size: ${heapMiB === undefined ? "1Gi" : quantity} }
        backup: { enabled: true, claim: backups }`);
      equal(/--max-old-space-size=(.*)/.exec(manifest)?.[1], heapMiB?.toString(), quantity);
      const users = manifest.split(/^---$/m).filter((text) => /^kind: (StatefulSet|CronJob)$/m.test(text));
      await submit(kubernetes, users.join("---"), { namespace: "quantities" });
    }
  });
  await report.rule("the chart and the node understand every spelling of a setting alike", () =>
    checkSettings(template),
  );
  await report.rule("the variables of OpenTelemetry reach the node unchanged", async () => {
    const config = { OTEL_SDK_DISABLED: true, OTEL_TRACES_SAMPLER_ARG: 0.00001, OTEL_A: `"a" #'b'\\n`, OTEL_B: "`#`" };
    const env = envOf(await template(JSON.stringify({ config })));
    for (const [name, value] of Object.entries(config)) equal(env[name], String(value));
  });
  rmSync(folder, { recursive: true });
}

/** Quantities as YAML, each with half of its size in whole MiB. */
const quantities: readonly (readonly [quantity: string, heapMiB: number | undefined])[] = [
  ["2097152Ki", 1024],
  ["+1025.Mi", 512],
  ["1.5Gi", 768],
  [".5Ti", 2 ** 18],
  ["0.25Pi", 2 ** 27],
  ["1Ei", 2 ** 39],
  ...["2000000000000000000n", "2000000000000000u", "2000000000000m", "2000000k", "2000M", "2G", "0.002T"]
    .concat("0.000002P", "0.000000002E", "2000000000", "2.0e+9", '"2E9"', '"20000000000e-1"', '" 02000000000 "')
    .map((quantity) => [quantity, 953] as const),
  // No limit.
  ["0", undefined],
  ["null", undefined],
];

const envOf = (manifest: string): NodeJS.Dict<string> =>
  parseEnv(objectsIn(manifest).flatMap(({ data }) => data?.["common.env"] ?? [])[0] ?? "");

/** What a node makes of this text in a variable. */
const readByNode = (name: Variable, text: string) =>
  table[name].kind.parse(unquoted(text.trim()) || table[name].defaultValue, 1e9);

interface Spelling {
  readonly yaml: string;
  /** The same in the environment of a node. */
  readonly text: string;
}

const samples = [
  ...["+7", "0.00001", "0.0000001", "0.00000025", ".5%", "10 %", "1.5s", "1m 30s", "1.5Gi", "64 mb"],
  ...["example.com", "'[::1]'", "\"a\", 'b',\nc\n", 'HTTPS://a.example/, "http://b:1"'],
];

function spellingsOf(name: Variable): readonly Spelling[] {
  const { kind, defaultValue } = table[name];
  // The description has the words or the limits of a setting, and the parser has the synonyms.
  const source = kind.accepts.startsWith("one of") ? readFileSync(join(root, "src", "config", "kinds.ts"), "utf8") : "";
  const words = source ? `${kind.accepts} ${source}`.toLowerCase().match(/\w+/g) : kind.accepts.match(/\b\d[\d.]*/g);
  // The chart records the creation itself, so it refuses CREATE_CLUSTER=once (see renders.ts).
  const texts = [...new Set([defaultValue, ...(words ?? []), ...samples])].filter(
    (text) => text !== "" && text !== "once" && "value" in readByNode(name, text),
  );
  ok(texts.length > 0, `${name} needs a sample`);
  const quoted = (text: string): Spelling => ({ yaml: JSON.stringify(text), text });
  return [
    ...texts.map((text) => (/^[\w+.][\w. %]*$/.test(text) ? { yaml: text, text } : quoted(text))),
    ...(source ? texts.map((text, index) => quoted(index % 2 ? text.toUpperCase() : ` "${text}"\n`)) : []),
    ...["null", '""'].map((yaml) => ({ yaml, text: "" })),
  ];
}

/** Each rendering tries one spelling of every setting. */
async function checkSettings(template: Template): Promise<void> {
  const schema = JSON.parse(readFileSync(join(root, "helm", "lockmgr", "values.schema.json"), "utf8"));
  const names = variables.filter((name) => name in schema.properties.config.properties);
  const settings = names.map((name) => ({ name, spellings: spellingsOf(name) }));
  for (let round = 0; settings.some(({ spellings }) => round < spellings.length); round += 1) {
    const given = settings.flatMap(({ name, spellings }) =>
      spellings.slice(round, round + 1).map((spelling) => ({ name, ...spelling })),
    );
    const lines = given.map(({ name, yaml }) => `  ${name}: ${yaml}`);
    const manifest = await template(
      ["tls: { existingSecret: a }", "access: { existingSecret: a }", "config:", ...lines].join("\n"),
    );
    // Only the list of founders can allow a node to create a cluster.
    const env = {
      ...envOf(manifest),
      CREATE_CLUSTER: /^ +JOIN=\n +CREATE_CLUSTER=(\w+)$/m.exec(manifest)?.[1] ?? "false",
    };
    for (const { name, yaml, text } of given) {
      const meant = readByNode(name, text);
      deepEqual(readByNode(name, (env as NodeJS.Dict<string>)[name] ?? ""), meant, `${name}: ${yaml}`);
      if (name !== "PEER_TLS_MODE") continue;
      const isOpen = /name: OPEN_ACCESS\s+value: "true"/.test(manifest);
      deepEqual({ value: isOpen ? "optional" : "required" }, meant, `OPEN_ACCESS with ${name}: ${yaml}`);
    }
  }
}
