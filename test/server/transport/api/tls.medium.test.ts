// Both ports for clients speak only TLS when a node has a certificate. Clients need none to connect.

import { writeFileSync } from "node:fs";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { credentials, status } from "@grpc/grpc-js";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { newHttpServer } from "../../../../src/transport/api/http/server.ts";
import { LockServiceClient } from "../../../../src/transport/generated/com/geastalt/lock/grpc/lock.ts";
import { clientSettingNames, openCertificates } from "../../../../src/transport/security/certificates.ts";
import { certificateNames } from "../../../../src/transport/security/trust.ts";
import { accessFileOf, authorizationOf, stubOf } from "../../../cluster/access/access-clients.ts";
import { channelOptions, codeOf, serverName } from "../../../cluster/clients/clients.ts";
import { call } from "../../../cluster/clients/native-calls.ts";
import { type Certificate, newAuthority, writeCertificates } from "../../../support/certificates.ts";
import { freshDirectory } from "../actor-context.ts";
import { host } from "../streams.ts";
import { callUnary, free, http, settings, startServer } from "./scripted-gateway.ts";
import { openContext } from "./v1/context.ts";

const test = suite("transport/api tls");

const [authority, next] = [newAuthority("authority"), newAuthority("next")];
const ofServer = authority.issue({ ips: [host], dns: [serverName] });
const ofClient = authority.issue({ name: "web", dns: ["a.example"], uris: ["spiffe://example/a", "urn:x,y"] });

/** The body of a response over HTTPS. */
const get = (port: number, path: string, ca: string, client?: Certificate, headers = {}): Promise<string> =>
  new Promise((resolve, reject) => {
    const sent = request({ host, servername: "", port, path, ca, headers, ...client, agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (part: string) => {
        text += part;
      });
      response.on("end", () => resolve(text));
    });
    sent.on("error", reject).end();
  });

test("gRPC and HTTP work over TLS, with and without a certificate of the client, and not without TLS", async () => {
  const tls = writeCertificates(freshDirectory(), ofServer, authority);
  const server = await startServer({ tls });
  const [ca, key, cert] = [authority.cert, ofClient.key, ofClient.cert].map((text) => Buffer.from(text));
  for (const proof of [credentials.createSsl(ca), credentials.createSsl(ca, key, cert)]) {
    const client = new LockServiceClient(server.grpcAddress, proof, channelOptions);
    const { error } = await callUnary((done) => client.checkLock({ lockId: "a" }, done));
    assert.is(error, null);
    client.close();
  }
  const plain = await callUnary((done) => server.stateless.checkLock({ lockId: "a" }, done));
  assert.match(String(plain.error?.details), /^No connection established|^Connection dropped/);
  for (const client of [undefined, ofClient])
    assert.is(await get(server.httpPort, "/healthz", authority.cert, client), '{"status":"alive"}');
  const rejection = await http(server, "GET", "/healthz").catch((error: Error) => error);
  assert.instance(rejection, Error);
  const metrics = await get(server.httpPort, "/metrics", authority.cert);
  const [, seconds] = /^lockmgr_tls_expires_seconds\{for="clients"\} (\d+)$/m.exec(metrics) ?? [];
  assert.ok(Number(seconds) > 3_000 && Number(seconds) <= 3_600, seconds);
  await server.stop();
});

test("a browser may use the names that the node's certificate lists, and no other public name", async () => {
  const own = authority.issue({ ips: [host], dns: ["N1.example", "*.sites.example"] });
  const server = await startServer({ tls: writeCertificates(freshDirectory(), own, authority) });
  try {
    for (const [name, origin, isServed] of [
      ["n1.example:8080", "", true],
      ["n1.example.", "", true],
      ["n1.example:8080", "https://n1.example:8080", true],
      ["n1.example:8080", "https://n1.example:3000", false],
      ["n1.example", "http://n1.example", false],
      ["n1.example", "https://other.example", false],
      ["other.example", "https://other.example", false],
      ["other.sites.example", "", false],
    ] as const) {
      const headers = { host: name, "sec-fetch-site": "same-origin", ...(origin && { origin }) };
      const body = await get(server.httpPort, "/v1/activity", authority.cert, undefined, headers);
      assert.match(body, isServed ? "samples" : "HTTP_ORIGINS", `${origin} → ${name}`);
    }
  } finally {
    await server.stop();
  }
});

test("the HTTP server uses replaced certificates, and knows the names of its clients", async () => {
  const directory = freshDirectory();
  const files = writeCertificates(directory, ofServer, authority);
  const certificates = openCertificates(files, clientSettingNames, pino({ level: "silent" }));
  const app = newHttpServer(settings(), openContext().context, certificates);
  app.get("/names", ({ raw }) => certificateNames(raw.socket).join(" "));
  await app.listen({ host, port: 0 });
  const { port } = app.server.address() as AddressInfo;
  assert.is(await get(port, "/names", authority.cert, ofClient), "a.example spiffe://example/a urn:x,y web");
  writeCertificates(directory, next.issue({ ips: [host] }), next);
  await certificates.check();
  assert.is(await get(port, "/names", next.cert, next.issue({ name: "new" })), "new");
  assert.is(await get(port, "/names", next.cert, ofClient), "", "its authority is no longer trusted");
  await app.close();
});

const bytesOf = (text: string | undefined): Buffer | null => (text === undefined ? null : Buffer.from(text));

test("a client has the rights of its certificate, unless it sends a token", async () => {
  const directory = freshDirectory();
  const tls = writeCertificates(directory, ofServer, authority);
  const accessFile = join(directory, "access.json");
  const principals = { web: { certificates: ["spiffe://example/a"], tokens: [], hold: ["a"] }, ops: { hold: ["b"] } };
  writeFileSync(accessFile, accessFileOf(principals));
  const server = await startServer({ tls, accessFile });
  server.respondWith(({ type }) => (type === "waiters" ? { type: "waiterList", waiters: [], total: 0 } : free));
  const unknown = next.issue({ uris: ["spiffe://example/a"] });
  const other = authority.issue({ name: "other" });
  for (const [certificate, name, ofA, ofB] of [
    [ofClient, "", status.OK, status.PERMISSION_DENIED],
    [ofClient, "ops", status.PERMISSION_DENIED, status.OK],
    [ofClient, "stranger", status.UNAUTHENTICATED, status.UNAUTHENTICATED],
    [unknown, "", status.UNAUTHENTICATED, status.UNAUTHENTICATED],
    [other, "", status.UNAUTHENTICATED, status.UNAUTHENTICATED],
    [undefined, "", status.UNAUTHENTICATED, status.UNAUTHENTICATED],
  ] as const) {
    const [ca, key, cert] = [authority.cert, certificate?.key, certificate?.cert].map(bytesOf);
    const stub = stubOf(server.grpcAddress, name, credentials.createSsl(ca, key, cert));
    for (const [lock, expected] of Object.entries({ a: ofA, b: ofB })) {
      assert.is(await call(stub, "listWaiters", { lock }).then(() => status.OK, codeOf), expected);
      const path = `/v1/locks/${lock}/waiters`;
      const body = await get(server.httpPort, path, authority.cert, certificate, authorizationOf(name));
      assert.is(JSON.parse(body).code ?? status.OK, expected);
    }
    stub.close();
  }
  await server.stop();
});

test.run();
