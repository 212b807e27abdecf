// Builds the image with a container engine and runs it. Starts the compose files with three regions and with nine
// nodes, runs the documented commands, kills containers, and checks that acknowledged locks are still held.

import { deepEqual, equal, match, notEqual, ok } from "node:assert/strict";
import { createHash, randomUUID } from "node:crypto";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runPage } from "../docs/run-page.ts";
import { newAuthority } from "../support/certificates.ts";
import { runFetching } from "../support/fetching.ts";
import { Missing } from "../support/needs.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import type { Report } from "../support/report.ts";
import { root, run } from "../support/run.ts";
import { installGrpcurl, toolsDirectory } from "../support/toolchains.ts";
import { compose, docker, forContainers, must, patienceMs } from "./docker.ts";

const service = "com.geastalt.lock.grpc.LockService";
const leased = "lowkey.v1.LockService";
/** The engine may also run a container with the documented name. */
const container = "lockmgr-check-node";

type Answer = Readonly<Record<string, unknown>>;

export async function checkOnEngine(report: Report): Promise<void> {
  const grpcurl = await installGrpcurl();
  if (grpcurl.command === null) throw new Missing(grpcurl.reason);
  process.env.PATH = `${toolsDirectory}:${process.env.PATH}`;
  if (!(await image(report))) return;
  await oneNode(report);
  await threeRegions(report);
  await protectedRegions(report);
  await nineNodes(report);
}

/** Calls a method at a port of this machine, by default of the stateless interface. */
async function call(port: number, method: string, request: Answer, of: string = service): Promise<Answer> {
  const args = ["-plaintext", "-connect-timeout", "60", "-max-time", "150", "-d", JSON.stringify(request)];
  const called = run("grpcurl", [...args, `localhost:${port}`, `${of}/${method}`], { withinMs: patienceMs });
  return JSON.parse(await must(called)) as Answer;
}

/** Retries `ask` until it returns true. Throws after the timeout. */
function grant(port: number, lock: string): Promise<Answer> {
  return call(port, "AcquireLock", { lock_id: lock, client_id: "my-client-1", timeout_ms: 300_000 });
}

async function isReady(http: number): Promise<boolean> {
  // The engine's proxy may accept a connection before the node listens.
  return (await fetch(`http://127.0.0.1:${http}/readyz`, { signal: AbortSignal.timeout(30_000) })).status === 200;
}

/** Acquires a lock as soon as the group can grant one. The lease lasts long enough for the slowest machine. */
async function untilHeld(port: number): Promise<{ lock: string; token: string }> {
  const lock = randomUUID();
  const owner = { owner_id: "my-client-1" };
  let lease: unknown = null;
  let token = "";
  await until(
    `port ${port} grants a lock`,
    async () => {
      lease ??= (await call(port, "CreateLease", { ...owner, ttl_seconds: 86_400 }, leased)).leaseId;
      // A retry returns the same token, because the lease already holds the lock.
      const result = await call(port, "AcquireLock", { ...owner, lock_name: lock, lease_id: lease }, leased);
      token = String(result.fencingToken);
      return true;
    },
    forContainers,
  );
  return { lock, token };
}

/** The same with the stateless interface, where a lock lasts for at most five minutes. */
async function untilGranted(port: number, lock: string): Promise<{ lock: string; token: string }> {
  let token = "";
  await until(
    `port ${port} grants a lock`,
    async () => {
      const result = await grant(port, lock);
      if (result.status === "LOCK_STATUS_OK") token = String(result.fencingToken);
      // An attempt that timed out may have been granted. Then the lock is held.
      else if (result.status === "LOCK_STATUS_ALREADY_LOCKED")
        token = String((await call(port, "CheckLock", { lock_id: lock })).fencingToken);
      else throw new Error(JSON.stringify(result));
      return token !== "";
    },
    forContainers,
  );
  return { lock, token };
}

async function isHeld(port: number, { lock, token }: { lock: string; token: string }): Promise<void> {
  await until(
    `port ${port} reports that ${lock} is held`,
    async () => {
      const { isLocked, fencingToken, status, ...rest } = await call(port, "CheckLock", { lock_id: lock });
      if (status !== "LOCK_STATUS_OK" && status !== "LOCK_STATUS_NOT_FOUND") throw new Error(JSON.stringify(status));
      deepEqual([isLocked, fencingToken], [true, token], JSON.stringify(rest));
      return true;
    },
    forContainers,
  );
}

async function image(report: Report): Promise<boolean> {
  const failedBefore = report.failures();
  // Pulls the base image first, because this step is retried if the registry fails.
  const [, baseImage = ""] = /^ARG NODE_IMAGE=(\S+)/m.exec(readFileSync(join(root, "Dockerfile"), "utf8")) ?? [];
  await runFetching("docker", ["pull", baseImage]);
  const started = Date.now();
  await report.rule("docker build -t lockmgr .", async () => {
    await must(docker("build", "-t", "lockmgr", "."));
    console.log(`      built in ${Math.round((Date.now() - started) / 1_000)} s`);
  });
  if (report.failures() > failedBefore) return false;
  await report.rule("the image contains only the files that a node needs", async () => {
    const layers = await must(docker("history", "--human=false", "--format", "{{.Size}} {{.CreatedBy}}", "lockmgr"));
    const added = layers
      .split("\n")
      .filter((line) => / COPY /.test(line))
      .reduce((total, line) => total + Number(line.split(" ", 1)[0]), 0);
    console.log(`      ${Math.round(added / 1e6)} MB on top of the node image`);
    // About a tenth more than the size that the Dockerfile states.
    ok(added < 90e6, layers);
    const unexpected = await must(
      docker(
        "run",
        "--rm",
        "--entrypoint",
        "sh",
        "lockmgr",
        "-c",
        "ls -d /app/node_modules/typescript /app/test /app/src || true",
      ),
    );
    equal(unexpected, "");
  });
  return true;
}

/** Runs the commands that users of the earlier system know. */
async function oneNode(report: Report): Promise<void> {
  // An interrupted run may have left a container.
  await docker("rm", "--force", "--volumes", container);
  await report.rule("without authentication or OPEN_ACCESS, the container exits with the remedy", async () => {
    const { code, output } = await docker("run", "--rm", "--name", container, "lockmgr");
    equal(code, 64, output);
    match(output, /set ACCESS_FILE, or OPEN_ACCESS=true/);
  });
  const detached = ["run", "-d", "--name", container, "-e", "OPEN_ACCESS=true"];
  await report.rule(
    "docker run -d --name lockmgr -e OPEN_ACCESS=true -p 9090:9090 -p 9091:9091 lockmgr: the documented commands work",
    async () => {
      await must(docker(...detached, "-p", "9090:9090", "-p", "9091:9091", "lockmgr"));
      await until(
        "the node lists its services",
        async () => {
          const services = await must(run("grpcurl", ["-plaintext", "localhost:9090", "list"]));
          return services.includes(service);
        },
        forContainers,
      );
      const { token } = await untilGranted(9090, "550e8400-e29b-41d4-a716-446655440000");
      ok(Number(token) > 1e12, `the first token is the time: ${token}`);
      const lock = { lock_id: "550e8400-e29b-41d4-a716-446655440000" };
      const release = { ...lock, client_id: "my-client-1", fencing_token: token };
      deepEqual(await call(9090, "ReleaseLock", release), { success: true, status: "LOCK_STATUS_OK" });
    },
  );
  await report.rule("SIGTERM stops the container with exit code 0, and locks survive kill and stop", async () => {
    const held = await untilHeld(9090);
    await must(docker("kill", container));
    await must(docker("start", container));
    await isHeld(9090, held);
    await must(docker("stop", "--time", "300", container));
    equal(await must(docker("inspect", "--format", "{{.State.ExitCode}}", container)), "0");
    await must(docker("start", container));
    await isHeld(9090, held);
  });
  await report.rule("the health check succeeds", () =>
    until(
      "the container is healthy",
      async () => {
        const health = await must(docker("inspect", "--format", "{{.State.Health.Status}}", container));
        return health === "healthy";
      },
      forContainers,
    ),
  );
  await report.rule("it runs without root and capabilities, and needs write access only to its data", async () => {
    await must(docker("rm", "--force", "--volumes", container));
    const bare = ["--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges"];
    // The page in the next rule types token 1.
    await must(docker(...detached, ...bare, "-e", "FIRST_TOKEN=1", "-p", "9090:9090", "-p", "8080:8080", "lockmgr"));
    await until("the node is ready", () => isReady(8080), forContainers);
    const uid = await must(docker("exec", container, "node", "--print", "process.getuid()"));
    equal(uid, "1000");
  });
  await report.rule("it responds as docs/use/COMPATIBILITY.md shows", () =>
    runPage("docs/use/COMPATIBILITY.md", { isServed: true }),
  );
  await docker("rm", "--force", "--volumes", container);
}

async function threeRegions(report: Report): Promise<void> {
  const file = "docker-compose.yml";
  const ports = { "us-east-1": 9090, "us-west-2": 9190, "eu-west-1": 9290 };
  await within(report, file, async () => {
    await until(
      "all regions are ready",
      async () => {
        for (const http of [8080, 8180, 8280]) equal(await isReady(http), true, `${http}`);
        return true;
      },
      forContainers,
    );
    await report.rule("docker-compose up -d: the lease interface works over HTTP", async () => {
      const program = join(root, "helm", "lockmgr", "files", "test.mjs");
      const { code, output } = await run(process.execPath, [program, "http://127.0.0.1:8080"], { withinMs: 600_000 });
      equal(code, 0, output);
    });
    await report.rule("docker-compose up -d: a lock is granted in one region and held in all three", async () => {
      const held = await untilHeld(ports["us-east-1"]);
      for (const port of Object.values(ports)) await isHeld(port, held);
      let result: Answer = {};
      await until(
        "the other region decides on the request",
        async () => {
          result = await grant(ports["us-west-2"], held.lock);
          const isDecided = ["LOCK_STATUS_OK", "LOCK_STATUS_ALREADY_LOCKED"].includes(String(result.status));
          if (!isDecided) throw new Error(JSON.stringify(result));
          return isDecided;
        },
        forContainers,
      );
      equal(result.status, "LOCK_STATUS_ALREADY_LOCKED");
      match(String(result.errorMessage), /my-client-1/);
    });
    await report.rule("a killed region affects neither existing nor new locks, and recovers", async () => {
      const before = await untilHeld(ports["us-east-1"]);
      await compose(file, "kill", "eu-west-1");
      await isHeld(ports["us-west-2"], before);
      const during = await untilHeld(ports["us-west-2"]);
      notEqual(during.token, before.token);
      await compose(file, "up", "-d");
      for (const held of [before, during]) await isHeld(ports["eu-west-1"], held);
    });
    await report.rule("acknowledged locks are still held after a restart of all killed regions", async () => {
      const held = await untilHeld(ports["eu-west-1"]);
      await compose(file, "kill");
      await compose(file, "up", "-d");
      for (const port of Object.values(ports)) await isHeld(port, held);
    });
  });
}

async function protectedRegions(report: Report): Promise<void> {
  const directory = temporaryDirectory();
  const authority = newAuthority();
  const hosts = ["us-east-1", "us-west-2", "eu-west-1", "localhost"];
  const { cert, key } = authority.issue({ dns: hosts });
  const token = "lockmgr_secret";
  const tokens = [`sha256:${createHash("sha256").update(token).digest("hex")}`];
  const files = {
    "ca.pem": authority.cert,
    "node.pem": cert,
    "node.key": key,
    "access.json": JSON.stringify({ principals: { client: { tokens, hold: [""] } } }),
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
  chmodSync(directory, 0o755);
  process.env.LOCKMGR_SECURITY = directory;
  await within(report, "docker-compose.yml:docker-compose-tls.yml", async () => {
    await report.rule(
      "with docker-compose-tls.yml, a client needs a token, and gets a lock in each region",
      async () => {
        const curl = ["--silent", "--cacert", join(directory, "ca.pem"), "--data", '{"ttl_ms":60000,"owner":"a"}'];
        for (const port of [8080, 8180, 8280]) {
          const url = `https://localhost:${port}/v1/locks/of-${port}:acquire`;
          await until(
            "the lock is granted",
            async () =>
              (await must(run("curl", [...curl, "--header", `authorization: Bearer ${token}`, url]))).includes(
                "granted",
              ),
            forContainers,
          );
          match(await must(run("curl", [...curl, url])), /unauthenticated/);
        }
      },
    );
  });
  removeDirectory(directory);
}

async function nineNodes(report: Report): Promise<void> {
  const file = "docker-compose-cluster.yml";
  await within(report, file, async () => {
    await report.rule("three regions of three nodes: a lock is granted in one region and held in all", async () => {
      const held = await untilHeld(9090);
      for (const port of [9120, 9210, 9320]) await isHeld(port, held);
    });
    await report.rule(
      "after one node in each region is killed, no lock is lost, and a removed node recovers from its volume",
      async () => {
        const held = await untilHeld(9190);
        const killed = ["us-east-1-a", "us-west-2-b", "eu-west-1-c"];
        await compose(file, "kill", ...killed);
        const during = await untilHeld(9110);
        await isHeld(9290, held);
        await compose(file, "rm", "--force", ...killed);
        await compose(file, "up", "-d");
        for (const port of [9090, 9210, 9320]) for (const lock of [held, during]) await isHeld(port, lock);
      },
    );
  });
}

/** Starts the services of a compose file, runs `check`, and always removes them with their volumes. */
async function within(report: Report, file: string, check: () => Promise<void>): Promise<void> {
  const failedBefore = report.failures();
  // An interrupted run may have left containers.
  await compose(file, "down", "--volumes", "--rmi", "local").catch(() => undefined);
  try {
    await report.rule(`${file} starts`, async () => {
      await compose(file, "up", "-d");
    });
    await check();
  } finally {
    if (report.failures() > failedBefore) console.log((await compose(file, "logs", "--tail", "15")).slice(-8_000));
    await report.rule(`${file} stops, and every node exits cleanly`, async () => {
      await compose(file, "stop", "--timeout", "300");
      const listed = await compose(file, "ps", "-a", "-q");
      for (const id of listed.split("\n").filter((line) => line !== "")) {
        const [name, code] = (await must(docker("inspect", "--format", "{{.Name}} {{.State.ExitCode}}", id))).split(
          " ",
        );
        const { output } = await docker("logs", "--tail", "100", id);
        match(output, /"msg":"stopped"/, `${name} exited with code ${code}:\n${output.slice(-2_000)}`);
        equal(code, "0", `${name} stopped with exit code ${code}:\n${output.slice(-2_000)}`);
      }
      await compose(file, "down", "--volumes", "--rmi", "local");
    });
  }
}
