import { execFileSync, spawnSync } from "node:child_process";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { findOrInstall, fish, zsh } from "../support/debian.ts";
import { skippedWithout } from "../support/needs.ts";
import { command } from "./commands.ts";

const scriptOf = async (shell: string) => (await command(["completion", shell])).stdout;

const test = suite("cli/completion");

/** The completions of bash for the last word of a command line. */
async function completionsOf(...words: string[]): Promise<string[]> {
  const script = `${await scriptOf("bash")}
    COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _lockmgr; printf '%s\\n' "\${COMPREPLY[@]}"`;
  return execFileSync("bash", ["-c", script, "bash", ...words], { encoding: "utf8" })
    .split("\n")
    .filter((word) => word !== "");
}

test("bash completes commands, subcommands and options", async () => {
  assert.equal(await completionsOf("lockmgr", "rep"), ["replace-token", "replace-ca"]);
  assert.equal(await completionsOf("lockmgr", "lease", ""), [
    "ls",
    "revoke",
    "--profile",
    "--endpoints",
    "--ca",
    "--cert",
    "--key",
    "--token-file",
    "--connect-timeout",
    "--json",
    "--version",
    "-V",
    "--help",
  ]);
  assert.equal(await completionsOf("lockmgr", "run", "x", "--w"), ["--wait"]);
  assert.equal(await completionsOf("lockmgr", "run", "x", "--le"), ["--leave-daemons"]);
  assert.equal(await completionsOf("lockmgr", "lease", "ls", "--o"), ["--owner"]);
});

test("bash does not mistake the value of an option for a command, and does not complete values", async () => {
  assert.equal(await completionsOf("lockmgr", "--endpoints", "run", "rel"), ["release"]);
  assert.equal(await completionsOf("lockmgr", "run", "--wait", ""), []);
});

test("bash completes the command after --", async () => {
  assert.ok((await completionsOf("lockmgr", "run", "x", "--", "bas")).includes("bash"));
});

for (const wanted of [zsh, fish]) {
  const shell = wanted.program;
  skippedWithout((await findOrInstall(wanted)).reason, test)(`${shell} can parse its script`, async () => {
    // Node.js passes input through a socket, which fish 3.6 cannot read.
    const parse = (text: string) => spawnSync(shell, ["-n", "-c", text], { encoding: "utf8" });
    const script = await scriptOf(shell);
    const { status, stderr } = parse(script);
    assert.equal([status, stderr], [0, ""]);
    assert.is.not(parse(`${script}\n'`).stderr, "");
  });
}

test("the scripts of all shells contain every command", async () => {
  const commands = (await completionsOf("lockmgr", "")).filter((word) => !word.startsWith("-"));
  assert.ok(commands.length > 15);
  for (const shell of ["zsh", "fish"]) {
    const script = await scriptOf(shell);
    for (const each of commands) assert.match(script, new RegExp(`\\b${each}\\b`), `${shell}: ${each}`);
  }
});

test("every line of the fish script has balanced quotes", async () => {
  for (const line of (await scriptOf("fish")).trimEnd().split("\n")) {
    const quotes = line.replace(/\\\\|\\'/g, "").match(/'/g)?.length ?? 0;
    assert.is(quotes % 2, 0, line);
  }
});

test.run();
