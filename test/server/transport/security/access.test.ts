// How clients prove who they are. test/server/transport/api/access-changes.medium.test.ts has changes of the access file.

import { writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { StartError } from "../../../../src/host/io-actor.ts";
import { openAccess } from "../../../../src/transport/security/access.ts";
import { alternativeNames } from "../../../../src/transport/security/trust.ts";
import { accessFileOf, authorizationOf } from "../../../cluster/access/access-clients.ts";
import { removeDirectory, temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { keySet, type SigningKey, signingKeys, tokenOf } from "./tokens.ts";

const test = suite<{ directory: string }>("transport/security: access");
test.before.each((context) => {
  context.directory = temporaryDirectory();
});
test.after.each(({ directory }) => removeDirectory(directory));

/** Opens access by a file with this content. Also returns the log. */
function open(directory: string, content: string) {
  const accessFile = join(directory, "access.json");
  writeFileSync(accessFile, content);
  const lines: string[] = [];
  const access = openAccess({ accessFile }, pino({}, { write: (line) => void lines.push(line) }));
  const write = (changed: string): void => {
    writeFileSync(accessFile, changed);
    access.check();
  };
  const who = (authorization?: string): string => {
    const { identity, problem } = access.identify(new Socket(), authorization);
    return problem ?? identity?.name ?? "everyone";
  };
  return { who, write, lines, stop: access.stop };
}

test("a client is who its token says, and otherwise learns what is missing", ({ directory }) => {
  const keys = join(directory, "keys.json");
  writeFileSync(keys, keySet());
  const { principals } = JSON.parse(accessFileOf({ anna: {}, web: { subjects: ["service:web"] } }));
  const jwt = { issuer: "i", audience: "lockmgr", keys };
  const { who, write, stop } = open(directory, JSON.stringify({ principals, jwt }));
  const tokenFor = (sub: string) =>
    `Bearer ${tokenOf(signingKeys[1] as SigningKey, { iss: "i", aud: "lockmgr", sub, exp: Date.now() / 1000 + 600 })}`;
  const { authorization = "" } = authorizationOf("anna");
  for (const [header, expected] of [
    [authorization, "anna"],
    [authorization.replace("Bearer", "bearer "), "anna"],
    [`${authorization}x`, "the token is unknown"],
    [authorization.replace("Bearer", "Basic"), "the header authorization must be `Bearer` and a token"],
    ["", "the header authorization must be `Bearer` and a token"],
    [tokenFor("service:web"), "web"],
    [tokenFor("service:other"), 'no principal has the subject "service:other"'],
    ["Bearer a.b.c", "the token is signed with an unknown key"],
    [undefined, "send a token as `authorization: Bearer …`, or a trusted client certificate"],
  ] as const) {
    assert.is(who(header), expected);
  }
  write(JSON.stringify({ principals, anonymous: { see: ["public/"] } }));
  assert.equal([who(), who(authorization), who(`${authorization}x`)], ["anonymous", "anna", "the token is unknown"]);
  stop();
});

test("a node does not start with an invalid file, and logs an invalid change once", ({ directory }) => {
  const invalid = '{"principals":{"anna":{"hodl":[]}}}';
  const problem =
    "principals.anna.hodl: unknown field (the fields are: see, hold, manage, limits, certificates, tokens, subjects) (line 1)";
  assert.throws(
    () => open(directory, invalid),
    (error: unknown) => error instanceof StartError && error.message === `ACCESS_FILE: ${problem}`,
  );
  const { who, write, lines, stop } = open(directory, accessFileOf({ anna: {} }));
  write(invalid);
  write(invalid);
  assert.is(who(authorizationOf("anna").authorization), "anna");
  assert.equal(
    lines.map((line) => JSON.parse(line).reason),
    [problem],
  );
  stop();
});

test("without an access file, everyone may do everything", () => {
  const { identify, isCurrent } = openAccess({ accessFile: null }, pino({ level: "silent" }));
  const caller = identify(new Socket(), "Bearer anything");
  assert.equal([caller.identity, caller.problem, isCurrent(caller)], [null, null, true]);
});

test("a certificate has names for hosts and services, which can contain any character", () => {
  for (const [text, names] of [
    ["", []],
    ["DNS:a.example, URI:spiffe://corp/billing, IP Address:10.0.0.1", ["a.example", "spiffe://corp/billing"]],
    ['URI:"spiffe://corp/a, DNS:admin", DNS:b', ["spiffe://corp/a, DNS:admin", "b"]],
    ['DNS:"a\\", URI:admin"', ['a", URI:admin']],
    ["email:URI:admin, DNS:b", ["b"]],
  ] as const) {
    assert.equal(alternativeNames(text), names, text);
  }
});

test.run();
