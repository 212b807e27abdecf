// Runs PostgreSQL, PgBouncer, Redis, an S3 server or a proxy, each as a child process with its own data and a free port
// on loopback. They end at the latest with this process.

import { type ChildProcess, spawn } from "node:child_process";
import { chownSync, mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { removeDirectory, temporaryDirectory } from "./nodes/node-process.ts";
import { freePort } from "./nodes/ports.ts";
import { patienceMs } from "./patience.ts";
import { run } from "./run.ts";

/** A running server. */
export interface Server {
  /** The environment variables with which the usual clients connect to it. */
  readonly env: Readonly<Record<string, string>>;
  /** The end of what it has printed. */
  readonly output: () => string;
  readonly stop: () => Promise<void>;
}

/** PostgreSQL and PgBouncer do not run as root. This is the id of the user "nobody" on Linux. */
const nobody = 65_534;

const children = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

/** `folder` contains the programs of PostgreSQL. */
export async function startPostgres(folder: string): Promise<Server> {
  const directory = temporaryDirectory();
  const user = process.getuid?.() === 0 ? { uid: nobody } : {};
  if ("uid" in user) chownSync(directory, nobody, nobody);
  const data = join(directory, "data");
  const made = await run(
    join(folder, "initdb"),
    ["--pgdata", data, "--username", "postgres", "--auth", "trust", "--encoding", "UTF8", "--locale", "C", "--no-sync"],
    { cwd: directory, ...user },
  );
  if (made.code !== 0) throw new Error(`initdb\n${made.output}`);
  const port = await freePort();
  const settings = ["listen_addresses=127.0.0.1", `unix_socket_directories=${directory}`, "fsync=off"];
  return startServer(directory, {
    program: join(folder, "postgres"),
    args: ["-D", data, "-p", String(port), ...settings.flatMap((setting) => ["-c", setting])],
    port,
    // Stops PostgreSQL and its child processes immediately.
    signal: "SIGQUIT",
    isReady: async () => {
      const result = await run(join(folder, "pg_isready"), ["--host", "127.0.0.1", "--port", String(port)]);
      return result.code === 0;
    },
    env: { PGHOST: "127.0.0.1", PGPORT: String(port), PGUSER: "postgres", PGDATABASE: "postgres" },
    ...user,
  });
}

/** `folder` contains `pgbouncer`. It runs in transaction mode, and gives each transaction the next connection. */
export async function startPgBouncer(folder: string, { env }: Server): Promise<Server> {
  const directory = temporaryDirectory();
  const user = process.getuid?.() === 0 ? { uid: nobody } : {};
  if ("uid" in user) chownSync(directory, nobody, nobody);
  const port = await freePort();
  const settings = [
    "[databases]",
    `${env.PGDATABASE} = host=${env.PGHOST} port=${env.PGPORT} user=${env.PGUSER}`,
    "[pgbouncer]",
    "listen_addr = 127.0.0.1",
    `listen_port = ${port}`,
    "unix_socket_dir =",
    "auth_type = any",
    "pool_mode = transaction",
    "server_round_robin = 1",
    "min_pool_size = 3",
    // The JDBC driver sends it.
    "ignore_startup_parameters = extra_float_digits",
  ];
  writeFileSync(join(directory, "pgbouncer.ini"), settings.join("\n"));
  return startServer(directory, {
    program: join(folder, "pgbouncer"),
    args: ["pgbouncer.ini"],
    port,
    // Newer versions wait for their clients after SIGTERM.
    signal: "SIGKILL",
    env: { ...env, PGPORT: String(port) },
    ...user,
  });
}

/** `folder` contains `redis-server`. */
export async function startRedis(folder: string): Promise<Server> {
  const directory = temporaryDirectory();
  const port = await freePort();
  return startServer(directory, {
    program: join(folder, "redis-server"),
    args: ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dir", directory],
    port,
    env: { REDIS_URL: `redis://127.0.0.1:${port}` },
  });
}

/** `program` is versitygw, which stores objects as files in a directory. */
export async function startS3(program: string): Promise<Server> {
  const directory = temporaryDirectory();
  const buckets = join(directory, "buckets");
  const bucket = "lockmgr-example";
  // Every folder is a bucket.
  mkdirSync(join(buckets, bucket), { recursive: true });
  const port = await freePort();
  const [access, secret] = ["lockmgr", "lockmgr-secret"];
  return startServer(directory, {
    program,
    // This storage keeps metadata in the attributes of the file, so a response never mixes two versions of an object.
    args: ["--port", `127.0.0.1:${port}`, "--access", access, "--secret", secret, "--quiet", "posix", buckets],
    port,
    env: {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
      AWS_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: access,
      AWS_SECRET_ACCESS_KEY: secret,
      BUCKET: bucket,
    },
  });
}

interface Plan {
  readonly program: string;
  readonly args: readonly string[];
  readonly port: number;
  readonly env: Readonly<Record<string, string>>;
  readonly signal?: NodeJS.Signals;
  readonly uid?: number;
  /** How many characters of the output are kept. Default: 10,000. */
  readonly outputLength?: number;
  /** Whether the server is ready. By default it is ready when it accepts connections. */
  readonly isReady?: () => Promise<boolean>;
}

/** Runs a program in `directory`, which is removed when it stops. */
export async function startServer(directory: string, plan: Plan): Promise<Server> {
  const child = spawn(plan.program, plan.args, {
    cwd: directory,
    stdio: ["ignore", "pipe", "pipe"],
    ...(plan.uid === undefined ? {} : { uid: plan.uid, gid: plan.uid }),
  });
  children.add(child);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (chunk: string) => {
      output = (output + chunk).slice(-(plan.outputLength ?? 10_000));
    });
  }
  let hasEnded = false;
  const ended = new Promise<void>((resolve) => {
    const end = () => {
      hasEnded = true;
      children.delete(child);
      resolve();
    };
    child.once("error", (error) => {
      output += error.message;
      end();
    });
    child.once("exit", end);
  });
  const stop = async () => {
    if (!hasEnded) child.kill(plan.signal ?? "SIGTERM");
    const limit = setTimeout(() => child.kill("SIGKILL"), patienceMs);
    await ended;
    clearTimeout(limit);
    removeDirectory(directory);
  };
  const giveUpAt = performance.now() + patienceMs;
  const isReady = plan.isReady ?? (() => accepts(plan.port));
  while (!(await isReady())) {
    if (hasEnded || performance.now() > giveUpAt) {
      await stop();
      throw new Error(`${plan.program} did not start\n${output}`);
    }
    await pause(50);
  }
  return { env: plan.env, output: () => output, stop };
}

/** Whether a server accepts connections on a port of loopback. */
const accepts = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" });
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
