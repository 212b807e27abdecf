// Certificates and tokens of the client: what it sends, when it reads their files, and what happens if the service
// rejects them.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ServerCredentials } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { type Authority, newAuthority } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { aborted, rejection } from "../support/promises.ts";
import { type ScriptedNode, withNode } from "../support/scripted-node/node.ts";
import { unauthenticated } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { codeOf } from "./with-client.ts";

const test = suite("certificates and tokens");

const folder = temporaryDirectory();
const [tokenFile, caFile] = [join(folder, "token"), join(folder, "ca.pem")];

const refuseAllBut = (node: ScriptedNode, token?: string) =>
  node.on("hello", ({ stream, respond }) =>
    respond(stream.authorization === `Bearer ${token}` ? undefined : unauthenticated),
  );

test("the token is sent with every session, and its file is read again", () =>
  withNode(async (node) => {
    writeFileSync(tokenFile, "first\n");
    const client = await connect(node.endpoint, { ...patient, tokenFile });
    writeFileSync(tokenFile, "second\n");
    node.endStreams();
    const sent = () => new Set(node.streams.map(({ authorization }) => authorization));
    await node.until("the client sends the new token", () => sent().has("Bearer second"));
    assert.equal([...sent()], ["Bearer first", "Bearer second"]);
    await client.close();
  }));

test("connect fails at once if every endpoint rejects the credentials", () =>
  withNode((one) =>
    withNode(async (other) => {
      for (const node of [one, other]) refuseAllBut(node);
      const error = await rejection(connect([one.endpoint, other.endpoint], { ...patient, token: "unknown" }));
      assert.is(codeOf(error), "UNAUTHENTICATED");
      for (const node of [one, other]) assert.is(node.streams[0]?.authorization, "Bearer unknown");
      other.resume("hello");
      await (await connect([one.endpoint, other.endpoint], { ...patient, token: "known" })).close();
    }),
  ));

test("a client whose credentials are rejected keeps its locks while it waits for new files", () =>
  withNode(async (node) => {
    writeFileSync(tokenFile, "old");
    const client = await connect(node.endpoint, { ...patient, tokenFile });
    const lock = await client.acquire("a");
    refuseAllBut(node, "new");
    node.endStreams();
    await node.until("three attempts are refused", () => node.all("hello").length >= 4);
    // A file that is being replaced can be empty.
    writeFileSync(tokenFile, "");
    assert.is(codeOf(await rejection(client.acquire("b", { waitMs: 100 }))), "INVALID");
    writeFileSync(tokenFile, "new");
    await client.acquire("b");
    assert.is(lock.state, "held");
    assert.is(node.values("hello").at(-1)?.leaseId, BigInt(client.leaseId));
    await client.close();
  }));

test("a client whose credentials are rejected for too long loses its locks, and works again with new ones", () =>
  withNode(async (node) => {
    const client = await connect(node.endpoint, { ...patient, ttlMs: 1_000, token: "known" });
    const lock = await client.acquire("a");
    refuseAllBut(node);
    node.endStreams();
    await aborted(lock.signal);
    assert.is(lock.lossReason, "unreachable");
    assert.is(codeOf(await rejection(client.acquire("b", { waitMs: 1 }))), "UNAUTHENTICATED");
    node.resume("hello");
    await client.acquire("b");
    await client.close();
  }));

test("if the credentials are rejected after a change was sent, its outcome is unknown", () =>
  withNode(async (node) => {
    const client = await connect(node.endpoint, { ...patient, requestTimeoutMs: 1_000, token: "known" });
    node.on("forceRelease", () => {
      refuseAllBut(node);
      node.endStreams();
    });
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
  withNode(
    (old) =>
      withNode(async (renewed) => {
        writeFileSync(caFile, first.cert);
        const client = await connect([old.endpoint, renewed.endpoint], { ...patient, tls: { caFile } });
        old.close();
        assert.match((await rejection(client.tryAcquire("a"))).message, /not signed by a trusted authority|refused/);
        writeFileSync(caFile, first.cert + second.cert);
        await client.acquire("a");
        assert.is(renewed.all("acquire").length, 1);
        await client.close();
      }, serverOf(second)),
    serverOf(first),
  ));

test("a client certificate is sent, and connect fails at once if the options for TLS do not fit", () =>
  withNode(
    async (node) => {
      const ca = first.cert;
      const { endpoint } = node;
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

test.run();
