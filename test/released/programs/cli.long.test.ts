// The command line: its commands, arguments, flags and defaults by `--help`, and the exit codes and the JSON of a
// script that uses every command. The script also runs with the released command line against today's node.

import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import type { Command } from "commander";
import * as assert from "uvu/assert";
import { commandGroups } from "../../../src/cli/program.ts";
import { lastRelease } from "../../../tools/releases.ts";
import { type NodeProcess, spawnChild, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort } from "../../support/nodes/ports.ts";
import { patienceMs } from "../../support/patience.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { suite } from "../../support/suite.ts";
import { commandLineOf, differences, missing, parsed, released, runNode, today, withNode } from "./builds.ts";

const test = suite("released/programs/cli");

type Help = (command: readonly string[]) => Promise<string>;

const helpOfToday: Help = async (command) => (await runNode([commandLineOf(today), ...command, "--help"])).stdout;

/** The same text of a release, whose modules never move. This saves a process for each command. */
async function helpOfRelease(build: string): Promise<Help> {
  const { newProgram } = await import(pathToFileURL(join(build, "dist/src/cli/program.js")).href);
  const below = (parent: Command, name: string) => parent.commands.find((each) => each.name() === name) as Command;
  return async (command) => command.reduce<Command>(below, newProgram()).helpInformation();
}

/** What `--help` says of a command and those below it, without the names of arguments and values. */
async function factsOf(help: Help, command: readonly string[] = []): Promise<string[]> {
  const text = await help(command);
  const entriesOf = (title: string): string[] =>
    (new RegExp(`^${title}:\\n((?: .*\\n)+)`, "m").exec(text)?.[1] ?? "")
      .split(/^ {2}(?=\S)/m)
      .slice(1)
      .map((entry) => entry.replace(/\s*\n\s*/g, " "));
  const facts = entriesOf("Options").flatMap((entry) => {
    const [term = ""] = entry.split("  ");
    const flags = (term.match(/(?<=^| )-[\w-]+/g) ?? []).map((flag) => (term.includes("<") ? `${flag} VALUE` : flag));
    const values = entry.match(/default: "[^"]*"|env: \w+/g) ?? [];
    return [...flags, ...values.map((value) => `${flags.at(-1)} ${value}`)].map((fact) => [...command, fact].join(" "));
  });
  for (const entry of ["Commands", ...Object.keys(commandGroups)].flatMap(entriesOf)) {
    const [name = "", ...rest] = entry.split("  ")[0]?.split(" ") ?? [];
    const kinds = rest.filter((word) => word !== "[options]").map((word) => word.replace(/[\w-]+/, ""));
    facts.push([...command, name].join(" "), ...kinds.map((kind, index) => [...command, name, index, kind].join(" ")));
    // An optional argument accepts every call that a required one does.
    if (kinds.includes("[]")) facts.push([...command, name, kinds.indexOf("[]"), "<>"].join(" "));
    // The flags of `serve` are the settings.
    if (name !== "serve" && name !== "help") facts.push(...(await factsOf(help, [...command, name])));
  }
  return facts;
}

const actualHelp = factsOf(helpOfToday);

// biome-ignore lint/suspicious/noExplicitAny: the script reads single fields of the output
type Json = any;

/** Runs the script, and returns the exit code and the output of each line. */
async function runScript(build: string, { site }: NodeProcess): Promise<Record<string, object>> {
  const results: Record<string, object> = {};
  const env = { PATH: process.env.PATH ?? "", LOCKMGR_ENDPOINTS: site.grpc };
  const folder = temporaryDirectory();
  /** `line` is split at spaces. The arguments in `more` may differ between runs. */
  const argsOf = (line: string, more: readonly unknown[]) => [
    commandLineOf(build),
    "--json",
    ...line.split(" "),
    ...more.map(String),
  ];
  const note = (line: string, result: object) => {
    // Lease ids depend on how many sessions the commands have opened.
    const text = JSON.stringify(result, (name, value) => (name === "lease_id" ? typeof value : value));
    results[`${Object.keys(results).length} ${line}`] = JSON.parse(text);
  };
  /** With `values: false`, only the types of the output are compared. */
  const call = async (line: string, more: readonly unknown[] = [], { values = true } = {}): Promise<Json> => {
    const { code, stdout, stderr } = await runNode(argsOf(line, more), env);
    // A command tries to connect for only 10 s, which a stall can exceed.
    assert.not.match(stderr, "no endpoint responds (gave up");
    const [output, error] = [parsed(stdout), parsed(stderr)];
    note(line, { code, output: values ? output : typesOf(output), ...(typeof error === "object" && { error }) });
    return output;
  };
  /** Starts a command that keeps running. */
  const start = (line: string) => {
    const child = spawnChild([process.execPath, ...argsOf(line, [])], { env, timeout: patienceMs });
    const closed = once(child, "close");
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    return {
      next: async () => note(line, { output: parsed((await lines.next()).value as string) }),
      end: async (signal?: NodeJS.Signals) => {
        if (signal) child.kill(signal);
        note(line, { ended: await closed });
      },
    };
  };

  const { lease_id, token } = await call("acquire a b --ttl 1h --owner one --metadata m --delay 1h");
  await call("acquire pool -n 2 --limit 4 --ttl 1h --owner one --hold-at-least 1h");
  await call("acquire a --shared --owner two");
  await call("check a");
  await call("verify a 1");
  await call("verify a 2");
  await call("ls p --owner one --min-age 0 --limit 5");
  await call("top", [], { values: false });
  await call("lease ls --owner one");
  await call("status");
  await call("run c --ttl 1h --grace 1s --owner two -- sh -c", ['echo "[\\"$LOCK_NAME\\", $LOCK_TOKEN]"; exit 3']);
  await call("run a -w 0 -- true");
  await call("run c --ttl 1h -- /no/such/command");

  const watch = start("watch a");
  await watch.next();
  const waiter = start("run a --ttl 1h --owner two -- true");
  await watch.next();
  await watch.end("SIGINT");
  const waiters = await call("waiters a --limit 5");
  await call("cancel", [waiters[0]?.request]);
  await waiter.end();

  const leader = start("elect e value --ttl 1h --owner one");
  await leader.next();
  const listener = start("elect -l e");
  await listener.next();
  await listener.end("SIGINT");
  await call("force-release e --reason gone");
  await leader.end();

  await call("yield a --reason please --grace 1h --force --token 1");
  await call("release a --token 99 --lease", [lease_id]);
  await call(`release a --token ${token} --lease`, [lease_id]);
  await call("lease revoke 9999");
  await call("member list");
  await call("member add node-2 no-port --region default");
  await call("member remove node-9");
  await call("member replace node-9 node-2");
  await call("log-level warn");
  await call("snapshot save", [join(folder, "backup")], { values: false });
  await call("snapshot status", [join(folder, "backup")], { values: false });
  await call("snapshot restore --data-dir", [join(folder, "data"), join(folder, "backup")], { values: false });
  await call("snapshot status", [commandLineOf(build)], { values: false });
  await call("snapshot status", [join(folder, "missing")], { values: false });
  await call("token", [], { values: false });
  await call("completion bash", [], { values: false });
  await call("acquire a --ttl soon");
  await call("check a --endpoints", [`127.0.0.1:${await freePort()}`]);

  await call("usage", [], { values: false });
  await call("health");
  await call("leader transfer node-9");

  await call("history pool", [], { values: false });
  const cluster = join(folder, "cluster");
  await call("init --nodes n1=n1.example", [cluster], { values: false });
  await call("add-node", [cluster, "n2=n2.example"], { values: false });
  await call("add-principal --hold billing/ --", [cluster, "billing"], { values: false });
  await call("renew-certificates", [cluster], { values: false });

  const { ticket } = await call("acquire job --detach 1h --owner one");
  await call("run job --ttl 1h --owner two --ticket", [ticket, "--", "true"]);
  await call("run job --ttl 1h --owner two --ticket", [ticket, "--", "true"]);
  const unused = await call("acquire unused --detach 1h --owner one");
  await call("release --ticket", [unused.ticket]);
  await call("release --ticket", [unused.ticket]);
  await call("history job --expect-success 1h", [], { values: false });
  // The history is younger than an hour, so a failure is certain only for the short period.
  await call("history never --mode exclusive --expect-success 1h", [], { values: false });
  await call("history never --mode exclusive --expect-success 1s", [], { values: false });
  await call("replace-token", [cluster, "billing"], { values: false });
  await call("replace-token --finish", [cluster, "billing"], { values: false });
  await call("remove-principal", [cluster, "billing"], { values: false });
  await call("remove-node", [cluster, "n2"], { values: false });
  for (const step of [1, 3, 2, 3]) await call(`replace-ca --step ${step}`, [cluster], { values: false });
  const drill = [join(folder, "drill"), cluster, join(folder, "backup")];
  await call("restore-cluster --other-cluster --nodes d1=d1.example --drill", drill, { values: false });

  await call("history --failed", [], { values: false });
  await call("history c --mode exclusive --expect-success 1h", [], { values: false });
  await call("health --strict", [], { values: false });
  await call("confirm-tokens", [cluster, "operator"], { values: false });
  await call("confirm-tokens", [cluster, "unknown"], { values: false });

  await call("fence-sql", [], { values: false });
  await call("add-proxy", [cluster, "locks.example"], { values: false });
  await call("check pool --connect-timeout 2m");
  await call("run d --ttl 1h --owner two --forward-to command -- sh -c", ["exit 3"]);
  await call("run d --forward-to nobody -- true");

  const tickets = [join(folder, "step.ticket"), join(folder, "missing.ticket")];
  await call("run step --ttl 1h --owner one --detach 1h --save-ticket", [tickets[0], "--", "true"]);
  await call("release --ticket-file", tickets);
  await call("release --ticket-file", tickets);
  return results;
}

function typesOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return typeof value;
  // Instructions are a text for people, with any number of lines. Scripts copy the listed files, however many.
  const ofField = (key: string, inner: unknown) =>
    ["instructions", "files"].includes(key) && Array.isArray(inner)
      ? [...new Set(typesOf(inner) as unknown[])]
      : typesOf(inner);
  const entries = Object.entries(value).map(([key, inner]) => [key, ofField(key, inner)] as const);
  return Array.isArray(value) ? entries.map(([, type]) => type) : Object.fromEntries(entries);
}

const script = (build: string, nodeBuild: string) =>
  despiteStalls("the script for the command line", () =>
    withNode(nodeBuild, (node) => runScript(build, node), ["--lock-max-timeout-ms", "3600000"]),
  );

const expectedHelp = await factsOf(await helpOfRelease(released));
const [expected, ofToday, ofRelease] = await Promise.all([
  script(released, released),
  script(today, today),
  script(released, today),
]);

test(`every command, argument, flag, default and variable of ${lastRelease} stays`, async () => {
  assert.equal(missing(expectedHelp, await actualHelp), []);
});

test(`a script for ${lastRelease} gets the same exit codes and the same JSON`, () => {
  assert.equal(differences(expected, ofToday), []);
});

test(`the command line of ${lastRelease} works with today's node`, () => {
  assert.equal(differences(expected, ofRelease), []);
});

test(`the script uses every command of ${lastRelease}`, () => {
  const commands = expectedHelp.filter((fact) => /^[a-z][a-z-]*( [a-z]+)?$/.test(fact) && !/^serve$|help$/.test(fact));
  const isUsed = (command: string) =>
    Object.keys(expected).some((line) => `${line} `.replace(/^\d+ /, "").startsWith(`${command} `));
  assert.equal(missing(commands, commands.filter(isUsed)), []);
});

test.run();
