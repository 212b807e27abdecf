// Files as Windows writes them.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { textFrom } from "../../src/system/text-files.ts";
import { readAccessFile } from "../../src/transport/security/access.ts";
import { temporaryDirectory } from "../cluster/nodes/node-process.ts";
import { keySet } from "../transport/security/tokens.ts";

const test = suite("system: text files");

const [accessFile, keys] = ["access.json", "keys.json"].map((name) => join(temporaryDirectory(), name)) as [
  string,
  string,
];
const rules = JSON.stringify({ principals: { zoe: {} }, jwt: { issuer: "i", audience: "a", keys } });

function principalsIn(access: Buffer | string, keyText: Buffer | string): string[] {
  writeFileSync(accessFile, access);
  writeFileSync(keys, keyText);
  const file = readAccessFile(accessFile, pino({ level: "silent" }));
  file.stop();
  return file.value().principals.map(({ name }) => name);
}

for (const [name, encode] of Object.entries<(text: string) => Buffer>({
  "UTF-8": (text) => Buffer.from(`\uFEFF${text}`),
  "UTF-16LE": (text) => Buffer.from(`\uFEFF${text}`, "utf16le"),
  "UTF-16BE": (text) => Buffer.from(`\uFEFF${text}`, "utf16le").swap16(),
})) {
  test(`${name} with a byte order mark is read, also if files were joined`, () => {
    assert.is(textFrom(Buffer.concat([encode("ä\r\n"), encode("😀")])), "ä\r\n😀");
    assert.equal(principalsIn(encode(rules), encode(keySet())), ["zoe"]);
  });
}

test("a syntax error names its file", () => {
  assert.throws(() => principalsIn("{", keySet()), /access\.json is not valid JSON/);
  assert.throws(() => principalsIn(rules, ""), /keys\.json is not valid JSON/);
});

test.run();
