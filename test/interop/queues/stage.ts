// One program of examples/unique-job with its own node, Redis, worker and producer.
//
// A driver runs the program. As a producer, it answers each line of its input with one line: `enqueue NAME SECONDS`,
// `repeat` to send the last job again, and `remove` to take it out of the queue. As a worker, it replaces the work by a
// request to WORK_URL/NAME/PID, whose response is an `Order`. It prints how the queue lists each job that has ended.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type Client, connect } from "../../../src/client/index.ts";
import { at, type Cluster, withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { startRedis } from "../../support/servers.ts";
import { patient } from "../clients/scenario.ts";
import type { Environment } from "../guards/packages.ts";
import { start } from "../guards/recipes.ts";

type Order = "return" | "throw" | "enqueue";

/** Work that has begun, and waits for its order. */
interface Run {
  readonly name: string;
  readonly pid: number;
  readonly end: (order: Order) => void;
}

export interface Program {
  /** Starts the driver, if its role is appended. */
  readonly driver: readonly string[];
  readonly env: Environment;
  /** The folder of `redis-server`. */
  readonly redis: string;
}

type Process = ReturnType<typeof start>;

export class Stage {
  readonly runs: Run[] = [];
  readonly cluster: Cluster;
  readonly env: Environment;
  readonly #driver: readonly string[];
  readonly #workers: Process[] = [];
  readonly #producers: Process[] = [];
  readonly ask: (line: string) => Promise<string>;

  constructor(cluster: Cluster, driver: readonly string[], env: Environment) {
    this.cluster = cluster;
    this.env = env;
    this.#driver = driver;
    this.ask = this.startProducer({});
    this.#startWorker();
  }

  startProducer(env: Environment): (line: string) => Promise<string> {
    const producer = start([...this.#driver, "producer"], { ...this.env, ...env });
    this.#producers.push(producer);
    const lines = () => producer.output().split("\n").slice(0, -1);
    return async (line) => {
      const count = lines().length;
      producer.child.stdin.write(`${line}\n`);
      await until(`the producer answers "${line}"`, () => lines().length > count);
      return at(lines(), count);
    };
  }

  #startWorker(): void {
    this.#workers.push(start([...this.#driver, "worker"], this.env));
  }

  connect = (): Promise<Client> => connect(at(this.cluster.sites, 0).grpc, patient);

  command = (...args: readonly string[]): Promise<string> =>
    start([process.execPath, join(root, "dist/src/cli/main.js"), ...args], this.env).succeeds();

  enqueue = (name: string, detachedSeconds = 3600): Promise<string> => this.ask(`enqueue ${name} ${detachedSeconds}`);

  runsOf = (name: string): Run[] => this.runs.filter((run) => run.name === name);

  /** Waits until the work has begun for the given time. */
  async run(name: string, count = 1): Promise<Run> {
    await until(`run ${count} of ${name} begins`, () => this.runsOf(name).length >= count);
    return at(this.runsOf(name), count - 1);
  }

  /** Waits for lines of the workers with this beginning, and returns the rest of each. */
  async printed(beginning: string, count = 1): Promise<string[]> {
    const pattern = new RegExp(`${beginning}(.*)\n`, "g");
    const found = () => this.#workers.flatMap(({ output }) => [...output().matchAll(pattern)]);
    await until(`the worker prints "${beginning}" ${count} times`, () => found().length >= count);
    return found().map((match) => at(match, 1));
  }

  ended = (name: string, count = 1): Promise<string[]> => this.printed(`ended ${name}: `, count);

  /** No job is delivered during `act`. */
  async paused(act: () => Promise<void>): Promise<void> {
    const { child } = at(this.#workers, this.#workers.length - 1);
    child.kill("SIGSTOP");
    await act().finally(() => child.kill("SIGCONT"));
  }

  /** Celery replaces a process of its pool by itself. */
  kill({ pid }: Run): void {
    process.kill(pid, "SIGKILL");
    if (this.#workers.some(({ child }) => child.pid === pid)) this.#startWorker();
  }

  /** The pool of Celery ends with its parent. */
  stop(): void {
    for (const { kill } of [...this.#workers, ...this.#producers]) kill();
  }
}

export function withStage(program: Program, use: (stage: Stage) => Promise<void>): Promise<void> {
  // A scene fills the lock table.
  return withCluster({ size: 1, env: { LOCK_TABLE_BYTES_MAX: String(512 * 1024) } }, async (cluster) => {
    const redis = await startRedis(program.redis);
    const server = createServer(({ url = "" }, response) => {
      const [, name = "", pid] = url.split("/");
      stage.runs.push({ name, pid: Number(pid), end: (order) => response.setHeader("connection", "close").end(order) });
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const stage = new Stage(cluster, program.driver, {
      ...program.env,
      ...redis.env,
      LOCKMGR_ENDPOINTS: at(cluster.sites, 0).grpc,
      WORK_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    });
    try {
      await use(stage);
    } finally {
      stage.stop();
      server.close().closeAllConnections();
      await redis.stop();
    }
  });
}
