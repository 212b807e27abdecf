// Real queues, which run a job in the asynchronous context of another job, and a real node.

import { AsyncResource } from "node:async_hooks";
import DataLoader from "dataloader";
import PQueue from "p-queue";
import * as assert from "uvu/assert";
import { type Client, connect, type Held, type LockError, type WithLockOptions } from "../../src/client/index.ts";
import { at, type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";

const test = suite("the SDK and queues");

let cluster: Cluster;
test.before(async () => {
  cluster = await startCluster({ size: 1 });
});
test.after(() => cluster?.stop());

type Job = () => Promise<unknown>;
type Add = (job: Job) => Promise<unknown>;

/** Of two jobs that are added in one turn, each of these runs the second in the context of the first. */
const queues: Readonly<Record<string, () => Add>> = {
  "a queue whose jobs start each other": () => {
    const starts: (() => void)[] = [];
    const next = () => {
      starts.shift();
      starts[0]?.();
    };
    return (job) =>
      new Promise((resolve, reject) => {
        const start = () => void job().then(resolve, reject).finally(next);
        if (starts.push(start) === 1) start();
      });
  },
  DataLoader: () => {
    // A job starts with its batch, but the batch does not wait for it.
    const loader = new DataLoader(async (jobs: readonly Job[]) => jobs.map((job) => ({ result: job() })));
    return async (job) => (await loader.load(job)).result;
  },
};

/**
 * The holder of "account" adds a job, and an unrelated request then adds the one of `deposit`. Returns what that job has
 * done while the holder was still at work: "entered", "waited", or its error.
 */
async function depositBeside(client: Client, add: Add, deposit: (take: Take) => Job): Promise<string> {
  let tell!: (outcome: string) => void;
  const outcome = new Promise<string>((resolve) => {
    tell = resolve;
  });
  const take: Take = (options) =>
    client.withLock("account", { ...options, onQueued: () => tell("waited") }, () => tell("entered"));
  let deposited: Promise<unknown> | undefined;
  const unrelatedRequest = AsyncResource.bind(() => {
    deposited = add(deposit(take)).catch(({ code, message }: LockError) => tell(`${code}: ${message}`));
  });
  await client.withLock("account", async () => {
    const mail = add(async () => undefined);
    unrelatedRequest();
    await Promise.all([mail, outcome]);
  });
  await deposited;
  return outcome;
}

type Take = (options?: WithLockOptions) => Promise<void>;

test("p-queue keeps the context of each job, so an unrelated job waits", async () => {
  await using client = await connect(at(cluster.sites, 0).grpc, patient);
  const queue = new PQueue({ concurrency: 1 });
  const add: Add = (job) => queue.add(job);
  assert.is(await depositBeside(client, add, (take) => take), "waited");
});

for (const [name, newQueue] of Object.entries(queues)) {
  const rule = (text: string, use: (client: Client, add: Add, warnings: string[]) => Promise<void>) =>
    test(`${name}: ${text}`, async () => {
      const warnings: string[] = [];
      const logger = { warn: (message: string) => void warnings.push(message) };
      await using client = await connect(at(cluster.sites, 0).grpc, { ...patient, logger });
      await use(client, newQueue(), warnings);
    });

  rule("an unrelated job gets a DEADLOCK whose remedies let it wait", async (client, add) => {
    const error = await depositBeside(client, add, (take) => take);
    assert.match(error, /^DEADLOCK: .*`within`.* A queue, pool or callback .* AsyncResource\.bind .*`context`/);
    assert.is(await depositBeside(client, add, (take) => AsyncResource.bind(take)), "waited");
    assert.is(await depositBeside(client, add, (take) => () => take({ context: "deposit" })), "waited");
  });

  rule("a job within its own lock waits for the foreign one", async (client, add) => {
    await using own = await client.acquire("order");
    assert.is(await depositBeside(client, add, (take) => () => take({ within: own })), "waited");
  });

  rule(
    "within does not enter the foreign lock through one that the job has taken in its context",
    async (client, add) => {
      const outcome = await depositBeside(
        client,
        add,
        (take) => () => client.withLock("order", (within) => take({ within })),
      );
      assert.match(outcome, /^DEADLOCK: .* AsyncResource\.bind/);
    },
  );

  rule("the jobs of two holders enter their own locks, without a warning", async (client, add, warnings) => {
    const enter = (held: Held) => add(() => client.withLock(held.lock.name, { within: held }, ({ token }) => token));
    const second = await client.acquire("b");
    const enterSecond = AsyncResource.bind(() => enter({ lock: second, token: second.token, signal: second.signal }));
    await client.withLock("a", async (first) => {
      assert.equal(await Promise.all([enter(first), enterSecond()]), [first.token, second.token]);
    });
    assert.equal(warnings, []);
  });
}

test("workers within one lock take turns at another, and a cycle through that lock is a DEADLOCK", async () => {
  await using client = await connect(at(cluster.sites, 0).grpc, patient);
  await using within = await client.acquire("build");
  const queue = new PQueue({ concurrency: 8 });
  let count = 0;
  const increment = async () => {
    const read = count;
    await client.check("cache");
    count = read + 1;
  };
  await queue.addAll(Array.from({ length: 40 }, () => () => client.withLock("cache", { within }, increment)));
  assert.is(count, 40);

  await using other = await client.acquire("cache");
  await new Promise((onQueued) => void client.acquire("build", { within: other, onQueued }).catch(onQueued));
  const error = await client.acquire("cache", { within }).catch((thrown) => thrown);
  assert.is(error.code, "DEADLOCK");
  assert.not.match(error.message, /queue/);
});

test.run();
