// The settings of the last release: their names, flags and defaults, and the values that it accepted. Its table and
// its parser say what to expect.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { lastRelease } from "../../../tools/releases.ts";
import { suite } from "../../support/suite.ts";
import { missing, released, runNode, serverOf, today } from "./builds.ts";

const test = suite("released/programs/settings");

type Environment = Record<string, string>;

interface Parser {
  readonly table: Readonly<Record<string, { readonly kind: { readonly accepts: string } }>>;
  readonly readSettings: (argv: readonly string[], env: Environment, own: object) => { problems?: string[] };
}

const moduleOf = (name: string) => import(pathToFileURL(join(released, "dist/src/config", name)).href);
const parser: Parser = { ...(await moduleOf("table.js")), ...(await moduleOf("parse.js")) };

const flagOf = (variable: string): string => `--${variable.toLowerCase().replaceAll("_", "-")}`;

/** The flags of `--help`: each alone, with its variable, and with its default. */
async function listed(build: string): Promise<string[]> {
  const { stdout } = await runNode([serverOf(build), "--help"]);
  return [...stdout.matchAll(/^ +(--[\w-]+) +([A-Z_]+ )?.*?(?:\((\S+)\))?$/gm)].flatMap(
    ([, flag = "", variable, value = ""]) => [flag, ...(variable ? [`${flag} ${variable}`, `${flag}=${value}`] : [])],
  );
}

test(`every flag, variable and default of ${lastRelease} stays, unless the changelog has its step`, async () => {
  assert.equal(missing(await listed(released), await listed(today)), []);
});

/**
 * The names under which a node reports problems. A node reports all problems at once, so an unknown flag makes it check
 * its settings and exit, without opening a port or a file.
 */
async function problemsOf(build: string, argv: readonly string[], env: Environment): Promise<string[]> {
  const { code, stderr } = await runNode([serverOf(build), ...argv, "--no-such-flag"], env);
  assert.is(code, 64, stderr);
  const problems = stderr.trimEnd().split("\n");
  return problems.filter((line) => !line.startsWith("--no-such-flag:"));
}

test(`every variable of ${lastRelease} that can be invalid is still read`, async () => {
  const env = Object.fromEntries(Object.keys(parser.table).map((variable) => [variable, "?"]));
  const names = async (build: string) => (await problemsOf(build, [], env)).map((line) => line.replace(/:.*/, ""));
  assert.equal(missing(await names(released), await names(today)), []);
});

/** Ways to write a value, by the description of its kind. The limits and the words in that description are added. */
const spellings: readonly (readonly [accepts: RegExp, ...values: string[]])[] = [
  [/whole number/, " +2000 ", "02000"],
  [/^a number from/, ".05"],
  [/bytes/, "16Mi", "1 gib", "65536"],
  [/percentage/, "12.5 %", "90%"],
  [/A-Z a-z/, "A.b_c-9", "x".repeat(64)],
  [/path/, "a folder/ü.pem"],
  [/host name/, "localhost", "[::1]", "0.0.0.0", "my_host.test."],
  [/origins/, "https://a.test/, http://b.test:8080,"],
  [/nodeId:/, "n2:a.test:1, n3:[::1]:65535,"],
  [/regionId:/, "west:b.test:1, west:[::1]:2,"],
  [/^host:port|list of host:port/, "c.test:65535", "[::1]:1"],
  [/list of regions/, "default,"],
];

const limitsIn = (accepts: string): string[] => /number.*? from ([\d.]+) to ([\d.]+)/.exec(accepts)?.slice(1) ?? [];

function candidates(accepts: string): string[] {
  const words = /^one of (.*)/.exec(accepts)?.[1]?.split(", ") ?? [];
  const written = spellings.flatMap(([kind, ...values]) => (kind.test(accepts) ? values : []));
  return [...limitsIn(accepts), ...words, ...written];
}

/** Packs the candidates into few environments that the release accepts. Also returns the limits that fit in none. */
function acceptedEnvironments({ table, readSettings }: Parser) {
  const own = { heapBytes: 2 ** 30, cores: 1, canSharePort: false, startedAt: 0, restoreIdIn: () => null };
  const problemIn = (env: Environment): string | undefined => readSettings([], env, own).problems?.[0];
  const open = { OPEN_ACCESS: "true" };
  // Rules between settings allow some limits only together: begin with all minimums, and with all maximums.
  const environments = [0, 1].map((side) => {
    const env: Environment = { ...open };
    for (const [variable, { kind }] of Object.entries(table))
      env[variable] = limitsIn(kind.accepts)[side] ?? env[variable] ?? "";
    for (let problem = problemIn(env); problem !== undefined; problem = problemIn(env)) {
      const cause = problem.match(/[A-Z_]{4,}/g)?.find((variable) => env[variable]);
      assert.ok(cause, problem);
      env[cause] = "";
    }
    return env;
  });
  const untried: string[] = [];
  for (const [variable, { kind }] of Object.entries(table)) {
    // A certificate and its key need each other.
    const pair = /^(.*TLS)_(CERT|KEY)$/.exec(variable)?.[1];
    const taken = candidates(kind.accepts).filter((value) => {
      const added = pair ? { [`${pair}_CERT`]: value, [`${pair}_KEY`]: value } : { [variable]: value };
      const fitting = [...environments, { ...open } as Environment].find(
        (env) => (env[variable] || value) === value && problemIn({ ...env, ...added }) === undefined,
      );
      if (fitting === undefined) return false;
      if (!environments.includes(fitting)) environments.push(fitting);
      Object.assign(fitting, added);
      return true;
    });
    assert.ok(taken.length > 0, `no value of ${variable} was tried`);
    untried.push(...limitsIn(kind.accepts).flatMap((limit) => (taken.includes(limit) ? [] : `${variable}=${limit}`)));
  }
  return { environments, untried };
}

/** A node prints its warnings about accepted values together with the problems. Only one candidate causes one. */
function warningsFor({ HISTORY_AGE_MAX: age = "" }: Environment, name: string): string[] {
  if (Number(age) !== 2_000) return [];
  return [
    `${name}: "${age.trim()}" means 2000 milliseconds, and older records are deleted; did you mean 2000d (days)?`,
  ];
}

test(`the limits, words and spellings of values that ${lastRelease} accepted are accepted`, async () => {
  const { environments, untried } = acceptedEnvironments(parser);
  // The rules of the release reject this limit in all of these environments.
  assert.equal(untried, ["IO_THREADS=8"]);
  for (const [index, env] of environments.entries()) {
    // Flags and variables take turns.
    const argv = Object.entries(env).flatMap(([variable, value]) => [flagOf(variable), value]);
    if (index % 2 === 0) assert.equal(await problemsOf(today, argv, {}), warningsFor(env, "--history-age-max"));
    else assert.equal(await problemsOf(today, [], env), warningsFor(env, "HISTORY_AGE_MAX"));
  }
});

test("flags with one dash, with an address and without a value are accepted", async () => {
  const argv = [
    "-node-id",
    "a",
    "-bootstrap=true",
    "--grpc-addr=:1",
    "-http-addr",
    "[::1]:2",
    "--raft-addr",
    "a.test:3",
  ];
  for (const build of [released, today]) assert.equal(await problemsOf(build, argv, { OPEN_ACCESS: "true" }), []);
});

test.run();
