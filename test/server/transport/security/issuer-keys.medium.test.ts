// The keys of an issuer are fetched from its address, and follow its rotations.

import { writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { Socket } from "node:net";
import { join } from "node:path";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Caller, openAccess } from "../../../../src/transport/security/access.ts";
import { type FetchTimes, fetchKeySet, waitingMax } from "../../../../src/transport/security/issuer-keys.ts";
import { newAuthority } from "../../../support/certificates.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { everyMs, patienceMs, until } from "../../../support/patience.ts";
import { host } from "../streams.ts";
import { type Issuer, keySet, type SigningKey, signingKeys, startIssuer, tokenOf } from "./tokens.ts";

const test = suite<{ issuer: Issuer }>("transport/security: keys of an issuer");
const [first, second, third] = signingKeys as [SigningKey, SigningKey, SigningKey];
const stops: (() => void)[] = [];
test.before.each(async (context) => {
  context.issuer = await startIssuer([first]);
  stops.push(context.issuer.stop);
});
test.after.each(() => {
  for (const stop of stops.splice(0)) stop();
});

const never = 3_600_000;
const claims = { iss: "i", aud: "lockmgr", sub: "web", exp: Date.now() / 1_000 + 86_400 };
const unknownKey = "the token is signed with an unknown key";

function open({ url }: Issuer, times: Partial<FetchTimes> = {}) {
  const accessFile = join(temporaryDirectory(), "access.json");
  const jwt = { issuer: "i", audience: "lockmgr", keys_url: url };
  const content = { principals: { web: { subjects: ["web"] } }, jwt };
  writeFileSync(accessFile, JSON.stringify(content));
  const usual = { refreshMs: never, retryMs: never, pauseMs: 0, timeoutMs: patienceMs };
  const access = openAccess({ accessFile }, pino({ level: "silent" }), { ...usual, ...times });
  stops.push(access.stop);
  const identify = (token: string): Caller => access.identify(new Socket(), `Bearer ${token}`);
  const whoHas = async (token: string): Promise<string | undefined> => {
    const atOnce = identify(token);
    const caller = (await atOnce.withNewKeys?.()) ?? atOnce;
    return caller.isUndecided ? "undecided" : (caller.problem ?? caller.identity?.name);
  };
  const write = (text: string): void => {
    writeFileSync(accessFile, text);
    access.check();
  };
  return { access, identify, whoHas, who: (key: SigningKey) => whoHas(tokenOf(key, claims)), write, content };
}

test("the first token of a new key is accepted, and a withdrawn key is not", async ({ issuer }) => {
  const { access, identify, who } = open(issuer);
  assert.is(await who(first), "web");
  const caller = identify(tokenOf(first, claims));
  const wasCurrent: boolean[] = [];
  access.onChange(() => wasCurrent.push(access.isCurrent(caller)));
  issuer.publish(first, second);
  assert.is(await who(second), "web");
  issuer.publish(second, third);
  assert.equal([await who(third), await who(first)], ["web", unknownKey]);
  assert.equal(wasCurrent, [true, false]);
});

test("an empty set withdraws all keys", async ({ issuer }) => {
  const { access, who } = open(issuer);
  assert.is(await who(first), "web");
  issuer.publish();
  assert.equal([await who(second), await who(first), access.inspect().keysReloadFailed], [unknownKey, unknownKey, 0]);
});

test("a fetch names its agent", async ({ issuer }) => {
  issuer.respond = (response) => response.end(response.req.headers["user-agent"]);
  assert.match(await fetchKeySet({ keys_url: issuer.url }, patienceMs), /^lockmgr\/\d+\.\d+\.\d+/);
});

test("an issuer can replace a key that has no id", async ({ issuer }) => {
  const { whoHas } = open(issuer);
  for (const key of [first, second]) {
    issuer.publish(key);
    assert.is(await whoHas(tokenOf(key, claims, { kid: undefined })), "web");
  }
});

test("the keys are fetched regularly, and again after a failure", async ({ issuer }) => {
  issuer.respond = (response) => response.writeHead(500).end();
  const { access, identify } = open(issuer, { refreshMs: 1, retryMs: 1 });
  await until("the reload has failed", () => access.inspect().keysReloadFailed === 1, everyMs);
  for (const key of [first, second]) {
    issuer.publish(key);
    await until("the token is accepted", () => identify(tokenOf(key, claims)).problem === null, everyMs);
  }
  assert.is(access.inspect().keysReloadFailed, 0);
});

test("a fetch that fails keeps the last keys, and decides nothing about others", async ({ issuer }) => {
  const { access, who } = open(issuer);
  assert.is(await who(first), "web");
  const failures: ((response: ServerResponse) => void)[] = [
    (response) => response.writeHead(302, { location: issuer.url }).end(keySet()),
    (response) => response.end("<html>"),
    (response) => response.end(""),
    (response) => response.end('{"keys":[{"kty":"RSA"}]}'),
    (response) => response.end(keySet() + " ".repeat(1024 * 1024)),
    (response) => response.write("{", () => response.destroy()),
    () => issuer.stop(),
  ];
  for (const failure of failures) {
    issuer.respond = failure;
    const seen = [await who(second), await who(first), access.inspect().keysReloadFailed];
    assert.equal(seen, ["undecided", "web", 1], String(failure));
  }
});

test("tokens with unknown keys cause no fetch before the pause has ended, and few of them wait", async ({ issuer }) => {
  const { access, identify, whoHas } = open(issuer, { pauseMs: never });
  await until("the token is accepted", () => identify(tokenOf(first, claims)).problem === null, everyMs);
  assert.is(await whoHas(tokenOf(second, { ...claims, iss: "other" })), unknownKey, "it does not wait");
  const token = tokenOf(second, claims);
  const waiting = Array.from({ length: waitingMax }, () => whoHas(token));
  assert.is(await whoHas(token), "undecided");
  access.stop();
  assert.equal([...new Set(await Promise.all(waiting))], ["undecided"]);
  assert.is(issuer.requests.length, 1);
});

test("a changed access file keeps the keys, and an invalid one shows in a metric", async ({ issuer }) => {
  const { access, identify, who, write, content } = open(issuer);
  assert.is(await who(first), "web");
  write("{");
  assert.is(access.inspect().accessReloadFailed, 1);
  write(JSON.stringify({ ...content, anonymous: {} }));
  assert.equal([identify(tokenOf(first, claims)).problem, access.inspect().accessReloadFailed], [null, 0]);
  assert.equal(
    access.principals().map(({ name }) => name),
    ["web", "anonymous"],
  );
});

test("a new address keeps the keys until it responds, but another issuer does not get them", async ({ issuer }) => {
  const { identify, who, whoHas, write, content } = open(issuer);
  assert.is(await who(first), "web");
  issuer.respond = (response) => response.writeHead(404).end();
  const moved = { ...content.jwt, keys_url: `${issuer.url}/typo` };
  write(JSON.stringify({ ...content, jwt: moved }));
  assert.is(identify(tokenOf(first, claims)).problem, null);
  write(JSON.stringify({ ...content, jwt: { ...moved, issuer: "other" } }));
  assert.is(await whoHas(tokenOf(first, { ...claims, iss: "other" })), "undecided");
});

const outcomeOf = (fetching: Promise<string>): Promise<string> => fetching.catch(({ message }: Error) => message);

test("a fetch has a time limit", async ({ issuer }) => {
  issuer.respond = (response) => response.write("{");
  assert.is(await outcomeOf(fetchKeySet({ keys_url: issuer.url }, 20)), "no complete response within 20 ms");
});

test("the token is read for every fetch, and goes only to a server that the authority has signed", async () => {
  const authority = newAuthority();
  const issuer = await startIssuer([first], authority.issue({ ips: [host] }));
  stops.push(issuer.stop);
  const directory = temporaryDirectory();
  const source = { keys_url: issuer.url, ca_file: join(directory, "ca"), token_file: join(directory, "token") };
  writeFileSync(source.ca_file, newAuthority("other").cert.trimEnd() + authority.cert);
  for (const token of ["old", "new"]) {
    writeFileSync(source.token_file, `${token}\n`);
    assert.is(await fetchKeySet(source, patienceMs), keySet([first]));
  }
  assert.match(await outcomeOf(fetchKeySet({ ...source, ca_file: undefined }, patienceMs)), /certificate/);
  const damaged = `${authority.cert.slice(0, -100)}\n`;
  writeFileSync(source.ca_file, newAuthority("other").cert + damaged);
  assert.match(await outcomeOf(fetchKeySet(source, patienceMs)), /verify.*; certificate 2 in .*ca is invalid/);
  writeFileSync(source.ca_file, `${damaged}${authority.cert}# ${authority.cert}`);
  assert.is(await fetchKeySet(source, patienceMs), keySet([first]));
  writeFileSync(source.token_file, "old\nnew\n");
  assert.match(await outcomeOf(fetchKeySet(source, patienceMs)), /token must contain one token of ASCII characters$/);
  assert.equal(issuer.requests, ["Bearer old", "Bearer new", "Bearer new"]);
});

test.run();
