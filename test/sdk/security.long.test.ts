// Certificates and tokens of the client: what it sends, when it reads their files, and what happens if the service
// rejects them.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ServerCredentials, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { type Authority, newAuthority } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { suite } from "../support/suite.ts";
import { aborted, rejection, withFake } from "./fake-service.ts";
import { patient } from "./time.ts";
import { codeOf } from "./with-client.ts";

const test = suite("certificates and tokens");

const folder = temporaryDirectory();
const [tokenFile, caFile] = [join(folder, "token"), join(folder, "ca.pem")];

test("the token is sent with every session, and its file is read again", () =>
  withFake(async (fake) => {
    writeFileSync(tokenFile, "first\n");
    const client = await connect(fake.endpoint, { ...patient, tokenFile });
    writeFileSync(tokenFile, "second\n");
    fake.breakStreams();
    await fake.until(() => fake.authorizations.includes("Bearer second"));
    assert.equal([...new Set(fake.authorizations)], ["Bearer first", "Bearer second"]);
    await client.close();
  }));

test("connect fails at once if every endpoint rejects the credentials", () =>
  withFake((one) =>
    withFake(async (other) => {
      for (const fake of [one, other]) fake.accepts = () => false;
      const error = await rejection(connect([one.endpoint, other.endpoint], { ...patient, token: "unknown" }));
      assert.is(codeOf(error), "UNAUTHENTICATED");
      for (const fake of [one, other]) assert.is(fake.authorizations[0], "Bearer unknown");
      other.accepts = () => true;
      await (await connect([one.endpoint, other.endpoint], { ...patient, token: "known" })).close();
    }),
  ));

test("a client whose credentials are rejected keeps its locks while it waits for new files", () =>
  withFake(async (fake) => {
    writeFileSync(tokenFile, "old");
    const client = await connect(fake.endpoint, { ...patient, tokenFile });
    const lock = await client.acquire("a");
    fake.accepts = (authorization) => authorization === "Bearer new";
    fake.breakStreams();
    while (fake.authorizations.length < 4) await new Promise((resolve) => setTimeout(resolve, 5));
    // A file that is being replaced can be empty.
    writeFileSync(tokenFile, "");
    assert.is(codeOf(await rejection(client.acquire("b", { waitMs: 100 }))), "INVALID");
    writeFileSync(tokenFile, "new");
    await client.acquire("b");
    assert.is(lock.state, "held");
    assert.is(fake.requestsOf("hello").at(-1)?.leaseId, BigInt(client.leaseId));
    await client.close();
  }));

test("a client whose credentials are rejected for too long loses its locks, and works again with new ones", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, { ...patient, ttlMs: 1_000, token: "known" });
    const lock = await client.acquire("a");
    fake.accepts = () => false;
    fake.breakStreams();
    await aborted(lock.signal);
    assert.is(lock.lossReason, "unreachable");
    assert.is(codeOf(await rejection(client.acquire("b", { waitMs: 1 }))), "UNAUTHENTICATED");
    fake.accepts = () => true;
    await client.acquire("b");
    await client.close();
  }));

test("if the credentials are rejected after a change was sent, its outcome is unknown", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, { ...patient, requestTimeoutMs: 1_000, token: "known" });
    fake.rule = ({ $case }) => {
      if ($case !== "forceRelease") return false;
      fake.accepts = () => false;
      fake.breakStreams();
      return true;
    };
    const force = () => client.forceRelease("a", { reason: "test" });
    assert.is(codeOf(await rejection(force())), "UNKNOWN_OUTCOME");
    assert.is(codeOf(await rejection(force())), "UNAUTHENTICATED");
    await client.close();
  }));

const serverOf = (authority: Authority, isClientChecked = false) => {
  const { cert, key } = authority.issue({ ips: ["127.0.0.1"] });
  const pair = { private_key: Buffer.from(key), cert_chain: Buffer.from(cert) };
  return ServerCredentials.createSsl(Buffer.from(authority.cert), [pair], isClientChecked);
};
const [first, second] = [newAuthority("first"), newAuthority("second")];

test("certificate authorities can be replaced while the client runs", () =>
  withFake(
    (old) =>
      withFake(async (renewed) => {
        writeFileSync(caFile, first.cert);
        const client = await connect([old.endpoint, renewed.endpoint], { ...patient, tls: { caFile } });
        old.stop();
        assert.match((await rejection(client.tryAcquire("a"))).message, /not signed by a trusted authority|refused/);
        writeFileSync(caFile, first.cert + second.cert);
        await client.acquire("a");
        assert.is(renewed.requestsOf("acquire").length, 1);
        await client.close();
      }, serverOf(second)),
    serverOf(first),
  ));

test("a client certificate is sent, and connect fails at once if the options for TLS do not fit", () =>
  withFake(
    async (fake) => {
      const ca = first.cert;
      const { endpoint } = fake;
      const client = await connect(endpoint, { ...patient, tls: { ca, ...first.issue({ name: "me" }) } });
      await client.close();
      for (const [tls, problem] of [
        [false, "the server closed the connection; check whether it requires TLS"],
        [{ ca }, "the server requires a client certificate"],
        [{ ca: second.cert }, "the certificate of the server is not signed by a trusted authority"],
      ] as const) {
        const error = await rejection(connect(endpoint, { requestTimeoutMs: 60_000, tls }));
        assert.equal([codeOf(error), error.message], ["UNREACHABLE", `cannot connect to ${endpoint}: ${problem}`]);
      }
    },
    serverOf(first, true),
  ));

test("connect fails at once if a file cannot be used, and names the option", async () => {
  const { cert } = first.issue({ name: "me" });
  const other = first.issue({ name: "me" });
  writeFileSync(caFile, cert.slice(0, 100));
  for (const [options, problem] of [
    [{ tokenFile: join(folder, "none") }, /^cannot read tokenFile: .*no such file.*none/],
    [{ token: "two words" }, /^token must contain one token of ASCII characters$/],
    [{ tls: { caFile } }, /^tls.caFile must contain a certificate in PEM format: .*ca.pem$/],
    [{ tls: { cert, key: "key" } }, /^tls.key must contain a private key in PEM format$/],
    [{ tls: { cert, key: other.key } }, /^tls.cert and tls.key do not belong together/],
  ] as const) {
    const error = await rejection(connect("127.0.0.1:9", { ...patient, ...options }));
    assert.is(codeOf(error), "INVALID");
    assert.match(error.message, problem);
  }
});

test("calls that the service does not allow fail at once, and those above the rate are sent again", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, patient);
    const errors = [
      { code: status.PERMISSION_DENIED, reason: "forbidden", message: "may not hold" },
      { code: status.RESOURCE_EXHAUSTED, reason: "quota", message: "locks: 5" },
      { code: status.RESOURCE_EXHAUSTED, reason: "rate-limited", message: "too fast" },
    ];
    fake.rule = ({ $case }, reply) => {
      const value = $case === "acquire" ? errors.shift() : undefined;
      if (value !== undefined) reply({ $case: "error", value });
      return value !== undefined;
    };
    assert.is(codeOf(await rejection(client.acquire("a"))), "FORBIDDEN");
    assert.is(codeOf(await rejection(client.acquire("a"))), "QUOTA_EXCEEDED");
    assert.is((await client.acquire("a")).state, "held");
    assert.equal(errors, []);
    await client.close();
  }));

test.run();
