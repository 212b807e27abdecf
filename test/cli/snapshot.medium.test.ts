// Errors of `lockmgr snapshot`: each has an exit code of its own, and names the file, the option or the limit.

import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { command } from "./commands.ts";

const test = suite("cli/snapshot");

const folder = temporaryDirectory();
const file = join(folder, "file");
const directory = join(folder, "data");
writeFileSync(file, "not a backup");
const compressed = join(folder, "file.gz");
writeFileSync(compressed, gzipSync("anything"));

for (const [args, code, message] of [
  [["restore", file], 64, /option --data-dir is required/],
  [["restore", "--data-dir", directory], 64, /give a backup, or --first-token/],
  [["restore", "--data-dir", directory, "--first-token", "-5"], 64, /--first-token must be a whole number, not "-5"/],
  [
    ["restore", "--data-dir", directory, "--first-token", "9007199254740993"],
    64,
    /the limit is 2251799813685248 \(2\^51\)/,
  ],
  [["restore", file, "--data-dir=~other/data"], 64, /--data-dir: .* begins with the home directory of another user/],
  [["restore", file, "--data-dir", directory], 65, /file: this is not a backup of lockmgr/],
  [["status", file], 65, /file: this is not a backup of lockmgr/],
  [["status", join(folder, "none")], 74, /no such file.*none/],
  [["status", "-"], 65, /standard input: this is not a backup of lockmgr/],
  [["restore", "-", "--data-dir", directory], 65, /it is empty, so check the command that writes it/],
  [["restore", compressed, "--data-dir", directory], 65, /file.gz: .* pass it through gunzip/],
  [["restore", folder, "--data-dir", directory], 74, /is a directory; name one of the backups/],
  [["save"], 64, /missing required argument 'file'/],
  [["save", "-", "--dir", directory], 64, /give either a file or --dir/],
  [["save", "-", "--keep", "2"], 64, /--keep needs --dir/],
  [["save", "--dir", directory, "--keep", "0"], 64, /--keep must be a whole number of at least 1/],
  [["save", "-", "--endpoints", "127.0.0.1:1"], 70, /no endpoint sends a backup/],
  [["save", file], 64, /file exists already/],
  [["save", join(folder, "new"), "--data-dir", directory], 64, /data contains no data of a node/],
  [
    ["save", join(folder, "new"), "--endpoints", "127.0.0.1:1"],
    70,
    /127.0.0.1:1: connection refused\); if the majority/,
  ],
] as const) {
  test(`${args.map((word) => word.replace(folder, "")).join(" ")} exits with ${code}`, async () => {
    const ended = await command(["snapshot", ...args]);
    assert.match(ended.stderr, message);
    assert.is(ended.code, code);
    assert.equal([ended.stdout, existsSync(directory), existsSync(join(folder, "new"))], ["", false, false]);
  });
}

test.run();
