// Java web servers answer their requests in flight at SIGTERM. Each program first starts and stops its application once,
// as a test suite does. Its route takes the lock "order" and then "gate", which this test holds until the shutdown has
// begun. So one request holds a lock at that moment, and the others wait for it.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { blocksOf } from "../../docs/page.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort, isFree } from "../../support/nodes/ports.ts";
import { patienceMs, until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root } from "../../support/run.ts";
import { startServer } from "../../support/servers.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { javac, quickStart } from "../clients/java-build.ts";
import { downloadShopLibraries, starterClasses } from "./shop-replica.ts";

type ArgumentsOf = (endpoint: string, port: number) => string[];

const requestCount = 8;
const webLibraries = /\/(tomcat-embed-|spring-web|spring-boot-(tomcat|web|servlet|http-converter))[^/]*$/;

/** `examples` is the class path of Examples.java, with this version of Spring Boot. */
export async function runBootShutdown(report: Report, boot: string, examples: string): Promise<void> {
  const web = (await downloadShopLibraries(boot)).filter((jar) => webLibraries.test(jar));
  const classes = temporaryDirectory();
  const classpath = [classes, starterClasses, examples, ...web].join(delimiter);
  await javac(classpath, classes, [join(root, "test", "interop", "spring", "WebApplication.java")]);
  await shutdownRule(report, `an application on Boot ${boot}`, (endpoint, port) => [
    ...["-cp", classpath, "WebApplication", `--lockmgr.endpoints=${endpoint}`],
    ...["--server.address=127.0.0.1", `--server.port=${port}`],
  ]);
}

export async function runPlainShutdown(report: Report, classpath: string): Promise<void> {
  const blocks = blocksOf(readFileSync(join(root, "docs", "use", "JAVA.md"), "utf8"));
  const example = blocks.find(({ text }) => text.includes("HttpServer")) ?? assert.fail("JAVA.md shows no server");
  const file = join(temporaryDirectory(), "Plain.java");
  writeFileSync(file, plainProgram(example.text.replace('"localhost:9090"', "args[0]")));
  await shutdownRule(report, "the server of JAVA.md", (endpoint, port) => [
    "-cp",
    classpath,
    file,
    endpoint,
    `${port}`,
  ]);
}

const plainProgram = (example: string): string => `
  import lockmgr.*;

  public class Plain {
    public static void main(String[] args) throws Exception {
      start(args).run();
      start(args);
      System.out.println("started twice");
    }

    static Runnable start(String[] args) throws Exception {
      ${example}
      locks.acquire("order").close();
      server.createContext("/", exchange -> {
        try (exchange) {
          locks.withLock("order", lock -> locks.acquire("gate").close());
          exchange.sendResponseHeaders(200, -1);
        } catch (InterruptedException interrupt) {
          throw new IllegalStateException(interrupt);
        }
      });
      server.setExecutor(java.util.concurrent.Executors.newCachedThreadPool());
      server.bind(new java.net.InetSocketAddress("127.0.0.1", Integer.parseInt(args[1])), 0);
      server.start();
      return stop;
    }
  }`;

/** The examples have the default TTL and a limited grace period, so the check allows stalls. */
function shutdownRule(report: Report, subject: string, argumentsOf: ArgumentsOf): Promise<void> {
  const name = `spring: ${subject} starts twice, and answers its requests in flight at SIGTERM`;
  const check = () => withCluster({ size: 1 }, ({ sites }) => checkShutdown(at(sites, 0).grpc, argumentsOf));
  return report.rule(name, () => despiteStalls(name, check));
}

async function checkShutdown(endpoint: string, argumentsOf: ArgumentsOf): Promise<void> {
  const port = await freePort();
  const args = [...quickStart, ...argumentsOf(endpoint, port)];
  const server = await startServer(temporaryDirectory(), { program: "java", args, port, env: {} });
  const operator = await connect(endpoint, {
    ttlMs: patienceMs,
    connectTimeoutMs: patienceMs,
    requestTimeoutMs: patienceMs,
  });
  const waitersOf = async (name: string) => (await operator.check(name)).queueLength;
  try {
    await until("the application has started twice", () => server.output().includes("started twice"));
    const gate = await operator.acquire("gate");
    const statuses = Array.from({ length: requestCount }, () =>
      fetch(`http://127.0.0.1:${port}/`).then(({ status }) => status, String),
    );
    await until(
      "all requests wait",
      async () => (await waitersOf("order")) + (await waitersOf("gate")) === requestCount,
    );
    const stopped = server.stop();
    await until("the server has closed its port", () => isFree(port));
    await gate.release();
    await stopped;
    assert.deepEqual(await Promise.all(statuses), Array(requestCount).fill(200), server.output());
  } finally {
    await Promise.all([server.stop(), operator.close()]);
  }
}
