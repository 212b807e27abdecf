// How every client connects, and proves who it is.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectOther } from "../../../../src/client/index.ts";
import { secureCluster } from "../../../deploy/secure-cluster.ts";
import { newAuthority, newRsaKeys } from "../../../support/certificates.ts";
import { at, withCluster } from "../../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { until } from "../../../support/patience.ts";
import { protect } from "../../../support/protection.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { brief, expect, optionsFor, patient, type Scenario } from "../scenario.ts";

export const connectionScenarios: readonly Scenario[] = [
  {
    rule: "connecting needs valid options and one endpoint that works",
    connect: null,
    run: async ({ driver, connect, proxy, hold }) => {
      await expect(connect({ endpoints: "localhost" }), { error: "INVALID" });
      await expect(connect({ ttlMs: 999 }), { error: "INVALID" });
      await expect(connect({ tokenFile: "/no/such/file" }), { error: "INVALID" });
      await expect(connect({ endpoints: "locks.invalid:9090", token: "unencrypted" }), { error: "INVALID" });
      const endpoints = `127.0.0.1:${await freePort()}`;
      await expect(driver.send({ op: "connect", endpoints }).response, { error: "UNREACHABLE" });
      const start = performance.now();
      await expect(connect({ endpoints, connectTimeoutMs: 500 }), { error: "UNREACHABLE" });
      assertSafe(performance.now() - start >= 490, "the client has given up too early");
      await expect(connect({ endpoints: `${endpoints},127.0.0.1:${proxy.port}` }));
      await hold();
    },
  },
  {
    rule: "connecting to the HTTP port or the peer port says that it is no gRPC port",
    connect: null,
    run: async ({ driver, cluster }) => {
      const { httpPort, regionPort } = at(cluster.sites, 0);
      for (const endpoints of [httpPort, regionPort].map((port) => `127.0.0.1:${port}`)) {
        await until("the port responds in time", async () => {
          const { error, message = "" } = await driver.send({ op: "connect", endpoints }).response;
          assert.equal(error, "UNREACHABLE");
          // After a pause, the attempt can time out or the node can hang up first. Other texts come from a library.
          assert.doesNotMatch(message, /frame|http:\/\//i);
          return message.endsWith(`cannot connect to ${endpoints}: this is not a gRPC port`);
        });
      }
    },
  },
  {
    rule: "with the smallest REQUEST_BYTES_MAX, many requests at once succeed, and one that is too large fails alone",
    connect: null,
    run: ({ connect, hold, request }) =>
      withCluster({ size: 1, env: { REQUEST_BYTES_MAX: "1024" } }, async ({ sites }) => {
        await expect(connect({ endpoints: at(sites, 0).grpc }));
        const locks = Array.from({ length: 64 }, (_, index) => hold({ names: [`a${index}`] }));
        const { response } = request({ metadata: "x".repeat(1_024) });
        await Promise.all(locks.map(async (lock) => expect((await lock).unlock())));
        await expect(response, { error: "INVALID" });
        assert.match((await response).message ?? "", /REQUEST_BYTES_MAX/);
        await expect((await hold({ metadata: "x".repeat(700) })).unlock());
      }),
  },
  {
    rule: "with TLS, the node must be trusted, and the client needs a certificate or a current token",
    connect: null,
    run: async ({ driver, connect, hold }) => {
      const directory = temporaryDirectory();
      const { node: env, certificate, token } = protect(directory, undefined, await newRsaKeys());
      const [tokenFile, secret] = [join(directory, "token"), String(token.LOCKMGR_TOKEN)];
      await withCluster({ size: 1, env }, async (cluster) => {
        const tls = { endpoints: at(cluster.sites, 0).grpc, caFile: String(token.LOCKMGR_CA) };
        const untrusted = { ...tls, caFile: String(protect(temporaryDirectory()).token.LOCKMGR_CA), token: secret };
        await expect(driver.send({ op: "connect", ...untrusted }).response, { error: "UNREACHABLE" });
        await expect(connect({ ...tls, token: "wrong" }), { error: "UNAUTHENTICATED" });
        const pair = { certFile: String(certificate.LOCKMGR_CERT), keyFile: String(certificate.LOCKMGR_KEY) };
        for (const proof of [pair, { token: secret }]) {
          await expect(connect({ ...tls, ...proof }));
          await expect((await hold()).unlock());
          await expect(driver.send({ op: "close" }).response);
        }
        writeFileSync(tokenFile, `${secret}\n`);
        await expect(connect({ ...tls, tokenFile }));
        const lock = await hold();
        await cluster.kill(0);
        writeFileSync(tokenFile, "lockmgr_renewed");
        const renewed = protect(temporaryDirectory(), "lockmgr_renewed");
        await cluster.restart(0, { ACCESS_FILE: String(renewed.node.ACCESS_FILE) });
        await expect(lock.unlock());
        await hold();
      });
    },
  },
  {
    rule: "a profile of lockmgr init is accepted, also with renewed certificates",
    connect: null,
    run: async ({ driver, connect, hold }) => {
      await using cluster = secureCluster();
      await cluster.type("lockmgr init cluster --nodes n1=n1.example");
      for (const command of ["serve --dir cluster/n1", "renew-certificates cluster"]) {
        await cluster.type(`lockmgr ${command}`);
        await cluster.untilServing("n1");
        await expect(connect({ endpoints: "", profile: cluster.path("operator") }));
        await expect((await hold()).unlock());
        await expect(driver.send({ op: "close" }).response);
      }
    },
  },
  {
    rule: "empty endpoints in a list, and byte order marks and missing line breaks in files do no harm",
    connect: null,
    run: async ({ connect }) => {
      const directory = temporaryDirectory();
      const { node: env, certificate, token } = protect(directory);
      const marked = (name: string, text: string) => {
        writeFileSync(join(directory, name), `\uFEFF${text.replaceAll(/\r?\n/g, "\r\n")}`);
        return join(directory, name);
      };
      const copy = (variable: string) => marked(variable, readFileSync(String(certificate[variable]), "utf8"));
      await expect(connect({ endpoints: " , " }), { error: "INVALID" });
      await withCluster({ size: 1, env }, async ({ sites }) => {
        const { grpc } = at(sites, 0);
        const tls = { endpoints: `,${grpc}, ,${grpc},`, caFile: copy("LOCKMGR_CA") };
        await expect(connect({ ...tls, certFile: copy("LOCKMGR_CERT"), keyFile: copy("LOCKMGR_KEY") }));
        const textOf = (variable: string) => readFileSync(String(certificate[variable]), "utf8").trimEnd();
        const caFile = marked("authorities", newAuthority("other").cert.trimEnd() + textOf("LOCKMGR_CA"));
        const both = marked("both", textOf("LOCKMGR_CERT") + textOf("LOCKMGR_KEY"));
        await expect(connect({ ...tls, caFile, certFile: both, keyFile: both }));
        await expect(connect({ ...tls, tokenFile: marked("token", `${token.LOCKMGR_TOKEN}\n`) }));
      });
    },
  },
  {
    rule: "a wait without a limit ends when the token is no longer accepted",
    connect: null,
    run: async ({ name, connect, request }) => {
      const { node: env, token } = protect(temporaryDirectory(), "lockmgr_old");
      await withCluster({ size: 1, env }, async (cluster) => {
        const tls = { endpoints: at(cluster.sites, 0).grpc, caFile: String(token.LOCKMGR_CA) };
        const proof = { ...tls, token: "lockmgr_old" };
        await expect(connect({ ...proof, ...brief }));
        const holder = await connectOther(tls.endpoints, { ...patient, ...optionsFor(proof) });
        await holder.acquire(name, { holdAtLeastMs: 3_600_000 });
        const waiting = request();
        await until("the request waits", async () => (await holder.check(name)).queueLength === 1);
        await holder.close();
        await cluster.kill(0);
        await cluster.restart(0, { ACCESS_FILE: String(protect(temporaryDirectory()).node.ACCESS_FILE) });
        await expect(waiting.response, { error: "UNAUTHENTICATED" });
        await expect(request().response, { error: "UNAUTHENTICATED" });
      });
    },
  },
];
