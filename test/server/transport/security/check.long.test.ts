// `--check` finds what is wrong with the files of a node, and says what is on.

import { spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { checkNode, type Report } from "../../../../src/transport/security/check.ts";
import { type Authority, type Certificate, newAuthority, writeCertificates } from "../../../support/certificates.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { patienceMs } from "../../../support/patience.ts";
import { type Environment, readAs } from "../../config/builders.ts";
import { signingKeys, startIssuer } from "./tokens.ts";

const test = suite("transport/security: check");

const authority = newAuthority();
const valid = authority.issue({ dns: ["a.example"] });
const cluster = { NODE_ID: "a", RAFT_PEERS: "a:a.example:9091,b:b.example:9091" };

function check(env: Environment): Promise<Report> {
  const result = readAs(["--check"], env, { restoreIdIn: () => assert.unreachable("it has read DATA_DIR") as never });
  assert.ok("check" in result, JSON.stringify(result));
  return checkNode(result.check, patienceMs);
}

function tls(certificate: Certificate, trusted: Authority = authority): Environment {
  const { cert, key, ca } = writeCertificates(temporaryDirectory(), certificate, trusted);
  return { TLS_CERT: cert, TLS_KEY: key, TLS_CA: String(ca) };
}

function access(content: object | Buffer): Environment {
  const path = join(temporaryDirectory(), "access.json");
  writeFileSync(path, Buffer.isBuffer(content) ? content : JSON.stringify(content));
  return { ACCESS_FILE: path };
}

const issuing = (keys: object) =>
  access({ principals: { a: { subjects: ["a"] } }, jwt: { issuer: "i", audience: "a", ...keys } });

test("it says what is on, and fetches the keys of the issuer", async () => {
  const issuer = await startIssuer([...signingKeys]);
  const env = { ...cluster, ...tls(valid), ...issuing({ keys_url: issuer.url }) };
  const { lines, problems } = await check(env);
  issuer.respond = (response) => response.writeHead(403).end();
  const refused = await check(env);
  issuer.stop();
  assert.equal(problems, []);
  assert.equal(
    lines.map((line) => line.replace(/\d{4}-.*Z$/, "…")),
    [
      "TLS for clients: on; for a.example; valid until …",
      "TLS between nodes: on; for a.example; valid until …",
      "access rights: on; principals: 1; anonymous clients: rejected; keys of i: 3",
      "the configuration is valid",
    ],
  );
  assert.match(refused.problems.join(), /^ACCESS_FILE: jwt.keys_url: .* status 403/);
});

test("each fault is one problem that names its setting", async () => {
  const [past, future] = [new Date(Date.now() - 60_000), new Date(Date.now() + 86_400_000)];
  const expired = newAuthority("expired", past);
  const dns = ["a.example"];
  const nameless = authority.issue({ name: "a.example" });
  const cases: readonly (readonly [Environment, RegExp])[] = [
    [tls({ ...valid, key: nameless.key }), /^TLS_KEY: the private key .* does not belong/],
    [tls(authority.issue({ dns, validTo: past })), /^TLS_CERT: the certificate .* has expired/],
    [tls(authority.issue({ dns, validFrom: future, validTo: future })), /^TLS_CERT: .* is not valid before/],
    [tls(expired.issue({ dns }), expired), /^TLS_CERT: an authority .* has expired/],
    [tls(valid, newAuthority("other")), /^TLS_CERT: other nodes would reject .* it is not trusted by/],
    [tls(authority.issue({ dns, isServerOnly: true })), /as a client, it is not trusted .*INVALID_PURPOSE/],
    [tls(nameless), /must be valid for a.example, but it is for no host$/],
    [{ ...tls(valid), REGION_ADDRESS: "10.0.0.1:9091" }, /must be valid for 10.0.0.1, but it is for a.example$/],
    [{ ...tls(valid), PEER_TLS_CERT: "/missing", PEER_TLS_KEY: "/missing" }, /^PEER_TLS_CERT: ENOENT/],
    [{ ...tls(valid), PEER_TLS_CA: "/missing" }, /^PEER_TLS_CA: ENOENT/],
    [{ ...tls(valid), TLS_CA: "/missing" }, /^TLS_CA: ENOENT/],
    [
      { ...tls(valid), ...access(Buffer.from('{"principals":{},\n"principals":{}}')) },
      /^ACCESS_FILE: line 2: .* repeated/,
    ],
    [{ ...tls(valid), ...access(Buffer.from('{"principals":{"a":{"see":["ü"]}}}', "latin1")) }, /line 1: .* not UTF-8/],
    [{ ...tls(valid), JOIN_TOKEN_FILE: "/missing" }, /^JOIN_TOKEN_FILE: ENOENT/],
    [{ ...tls(valid), ...access({ principal: {} }) }, /^ACCESS_FILE: the file: must have/],
    [{ ...tls(valid), ...issuing({ keys: "/missing" }) }, /^ACCESS_FILE: ENOENT/],
  ];
  for (const [env, problem] of cases) {
    const { lines, problems } = await check({ ...cluster, ...env });
    assert.is(problems.length, 1, `${problem}: ${problems}`);
    assert.match(problems.join(), problem);
    assert.not.ok(lines.includes("the configuration is valid"));
  }
});

test("the node's own name must not be revoked, even if its settings name no other node", async () => {
  const rights = access({ principals: { gone: { certificates: ["revoked:a"] } } });
  const named = (name: string) => tls(authority.issue({ name, dns: ["a.example"] }));
  for (const env of [cluster, {}]) {
    const { problems } = await check({ ...env, ...named("a"), ...rights });
    assert.match(problems.join(), /^TLS_CERT: .* the certificate of a is revoked .* renew-certificates/);
    assert.equal((await check({ ...env, ...named("a~2"), ...rights })).problems, []);
  }
});

test("a single node may have a certificate that only its clients trust", async () => {
  const { lines, problems } = await check(tls(valid, newAuthority("of clients")));
  assert.equal(problems, []);
  assert.match(lines.join("\n"), /^warning: TLS_CERT: other nodes would reject/m);
});

test("it warns if it cannot compare the host, and of an entry that matches nothing", async () => {
  const rights = access({ principals: {}, anonymous: { see: ["*"] } });
  const { lines, problems } = await check({ ...cluster, RAFT_PEERS: "b:b.example:9091", ...tls(valid), ...rights });
  assert.equal(problems, []);
  assert.match(lines.join("\n"), /^warning: TLS_CERT: the host in the certificate was not compared/m);
  assert.match(lines.join("\n"), /^warning: ACCESS_FILE: line 1: anonymous.see\[0\] contains \*/m);
});

test("the program ends with 0 or 64, and creates no data directory", () => {
  const program = fileURLToPath(new URL("../../../../src/main.js", import.meta.url));
  const DATA_DIR = join(temporaryDirectory(), "data");
  const run = (env: Environment) =>
    spawnSync(process.execPath, [program, "--check"], { env: { DATA_DIR, ...env }, timeout: patienceMs });
  const [good, bad] = [run(tls(valid)), run(access([]))];
  assert.equal([good.status, String(good.stderr)], [0, ""]);
  assert.equal([bad.status, String(bad.stderr)], [64, "ACCESS_FILE: the file: must be object\n"]);
  assert.not.ok(existsSync(DATA_DIR));
});

test.run();
