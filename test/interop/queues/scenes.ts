// What the two recipes for queues do in each accident. The scenes of a recipe run in order on one stage.

import { deepEqual, equal, match, rejects } from "node:assert/strict";
import { acquireTicket, type Client, releaseTicket } from "../../../src/client/index.ts";
import { freePort } from "../../support/nodes/ports.ts";
import { until } from "../../support/patience.ts";
import type { Stage } from "./stage.ts";

export type Scenes = Readonly<Record<string, (stage: Stage) => Promise<void>>>;

/** Accidents of lockmgr would disturb the scenes that run beside those of the queue. */
type Recipe = Readonly<Record<"ofQueue" | "ofService", Scenes>>;

export const atLeastOnce: Recipe = {
  ofQueue: {
    "one job runs, one waits, and a third is not queued": async (stage) => {
      equal(await stage.enqueue("busy"), "queued");
      const first = await stage.run("busy");
      equal(await stage.enqueue("busy"), "queued");
      // More often than it has attempts.
      await stage.printed("postpones busy: LOCKED", 4);
      equal(await stage.enqueue("busy"), "already queued");
      equal(stage.runsOf("busy").length, 1);
      first.end("return");
      (await stage.run("busy", 2)).end("throw");
      (await stage.run("busy", 3)).end("return");
      deepEqual(await stage.ended("busy", 2), ["completed", "completed"]);
    },
    "a job that throws is retried, and fails after its last attempt": async (stage) => {
      equal(await stage.enqueue("throws"), "queued");
      for (const attempt of [1, 2, 3]) (await stage.run("throws", attempt)).end("throw");
      deepEqual(await stage.ended("throws"), ["failed"]);
    },
    "the job of a killed worker runs again": async (stage) => {
      equal(await stage.enqueue("killed"), "queued");
      stage.kill(await stage.run("killed"));
      await completes(stage, "killed", 2);
    },
    "a second delivery runs after the first": async (stage) => {
      equal(await stage.enqueue("twice"), "queued");
      const first = await stage.run("twice");
      equal(await stage.ask("repeat"), "repeated");
      await stage.printed("postpones twice: LOCKED");
      first.end("return");
      (await stage.run("twice", 2)).end("return");
      deepEqual(await stage.ended("twice", 2), ["completed", "completed"]);
    },
    "a job runs after a backlog that outlasts its ticket": async (stage) => {
      await outlastTicket(stage, "late", "reports/queued/late");
      await completes(stage, "late");
    },
    "a job enqueues its successor": async (stage) => {
      equal(await stage.enqueue("chain"), "queued");
      (await stage.run("chain")).end("enqueue");
      deepEqual(await stage.printed("successor of chain: "), ["queued"]);
      (await stage.run("chain", 2)).end("return");
      deepEqual(await stage.ended("chain", 2), ["completed", "completed"]);
      await untilSuccess(stage, "reports/running/chain");
    },
  },
  ofService: {
    "an outage delays the jobs from before and during it": async (stage) => {
      await duringOutage(stage, "before", async () => equal(await stage.enqueue("during"), "queued without a ticket"));
      await Promise.all([completes(stage, "before"), completes(stage, "during")]);
    },
    "a job without a ticket runs after the requests that the lock of its producer has turned away": async (stage) => {
      // The detach of a producer was executed, but its network was cut before the response.
      await using client = await stage.connect();
      const unknown = await acquireTicket(client, "reports/queued/cut", 3_600_000);
      const ask = stage.startProducer({ LOCKMGR_ENDPOINTS: `127.0.0.1:${await freePort()}` });
      equal(await ask("enqueue cut 3600"), "queued without a ticket");
      await Promise.race([stage.printed("postpones cut: LOCKED"), stage.run("cut")]);
      equal(await stage.enqueue("cut"), "already queued");
      equal(stage.runsOf("cut").length, 0);
      await releaseTicket(client, unknown);
      await completes(stage, "cut");
    },
    "a full lock table delays jobs, and they give up their tickets": async (stage) => {
      await withFullTable(stage, "full", async (client) => {
        equal(await stage.enqueue("fuller"), "queued without a ticket");
        await stage.printed("postpones full: OVERLOADED");
        await untilFree(client, "reports/queued/full");
      });
      await Promise.all([completes(stage, "full"), completes(stage, "fuller")]);
    },
  },
};

export const atMostOnce: Recipe = {
  ofQueue: {
    "a second delivery is skipped without a failure, and a second job is not queued": async (stage) => {
      equal(await stage.enqueue("twice"), "queued");
      const first = await stage.run("twice");
      equal(await stage.enqueue("twice"), "already queued or running");
      equal(await stage.ask("repeat"), "repeated");
      await stage.printed("postpones twice: another delivery");
      first.end("return");
      deepEqual(await stage.ended("twice", 2), ["completed", "completed"]);
      equal(await stage.ask("repeat"), "repeated");
      deepEqual(await stage.ended("twice", 3), ["completed", "completed", "completed"]);
      equal(stage.runsOf("twice").length, 1);
      await untilSuccess(stage, "mails/twice");
    },
    "a job that throws fails, and so does its second delivery, while the next job runs": async (stage) => {
      equal(await stage.enqueue("throws"), "queued");
      (await stage.run("throws")).end("throw");
      deepEqual(await stage.ended("throws"), ["failed"]);
      await stage.paused(async () => {
        equal(await stage.ask("repeat"), "repeated");
        equal(await stage.enqueue("throws"), "queued");
      });
      const next = await stage.run("throws", 2);
      deepEqual(await stage.ended("throws", 2), ["failed", "failed"]);
      next.end("return");
      deepEqual(await stage.ended("throws", 3), ["failed", "failed", "completed"]);
    },
    "the job of a killed worker fails": async (stage) => {
      equal(await stage.enqueue("killed"), "queued");
      stage.kill(await stage.run("killed"));
      deepEqual(await stage.ended("killed"), ["failed"]);
      equal(stage.runsOf("killed").length, 1);
    },
    "a job fails after a backlog that outlasts its ticket": async (stage) => {
      await outlastTicket(stage, "late", "mails/late");
      deepEqual(await stage.ended("late"), ["failed"]);
      deepEqual(stage.runsOf("late"), []);
    },
  },
  ofService: {
    "an outage delays a job from before it, and the producer reports it": async (stage) => {
      await duringOutage(stage, "before", async () => equal(await stage.enqueue("during"), "error UNREACHABLE"));
      await completes(stage, "before");
    },
    "a job runs although the lock table is full": (stage) =>
      withFullTable(stage, "full", () => completes(stage, "full")),
  },
};

/** These scenes need no worker, and so run beside the others. `lockOf` names the lock of a ticket. */
export const producerScenes = (lockOf: (name: string) => string): Scenes => ({
  "a producer without Redis fails, and leaves no lock": async (stage) => {
    const ask = stage.startProducer({ REDIS_URL: `redis://127.0.0.1:${await freePort()}` });
    match(await ask("enqueue away 3600"), /^error (Redis is away|RuntimeError|OperationalError|ConnectionError)$/);
    await using client = await stage.connect();
    deepEqual((await client.check(lockOf("away"))).holders, []);
  },
  "a removed job blocks its kind until its lock is released by force": async (stage) => {
    // No worker reads this database.
    const ask = stage.startProducer({ REDIS_URL: `${stage.env.REDIS_URL}/1` });
    deepEqual([await ask("enqueue removed 3600"), await ask("remove")], ["queued", "removed"]);
    match(await ask("enqueue removed 3600"), /^already queued/);
    await stage.command("force-release", lockOf("removed"), "--reason", "the job was removed");
    equal(await ask("enqueue removed 3600"), "queued");
  },
});

async function completes(stage: Stage, name: string, run = 1): Promise<void> {
  (await stage.run(name, run)).end("return");
  deepEqual(await stage.ended(name), ["completed"]);
}

/** The history is written after the release. */
const untilSuccess = (stage: Stage, lock: string): Promise<void> =>
  until(`the history of ${lock} has a success`, () =>
    stage.command("history", lock, "--expect-success", "1h", "--mode", "exclusive").then(Boolean, () => false),
  );

const untilFree = (client: Client, lock: string): Promise<void> =>
  until(`${lock} is free`, async () => (await client.check(lock)).holders.length === 0);

async function outlastTicket(stage: Stage, name: string, lock: string): Promise<void> {
  await using client = await stage.connect();
  await stage.paused(async () => {
    equal(await stage.enqueue(name, 1), "queued");
    await untilFree(client, lock);
  });
}

/** The job is queued before the outage, and delivered during it. */
async function duringOutage(stage: Stage, name: string, act: () => Promise<void>): Promise<void> {
  await stage.paused(async () => {
    equal(await stage.enqueue(name), "queued");
    await stage.cluster.kill(0);
  });
  try {
    await Promise.all([act(), stage.printed(`postpones ${name}: UNREACHABLE`)]);
  } finally {
    await stage.cluster.restart(0);
  }
}

/** The job is queued while there is room, and delivered when there is none. */
async function withFullTable(stage: Stage, name: string, act: (client: Client) => Promise<void>): Promise<void> {
  await using client = await stage.connect();
  const fill = async () => {
    for (let count = 0; ; count++) await client.acquire(`filler/${count}`, { waitMs: 0, metadata: "x".repeat(4096) });
  };
  await stage.paused(async () => {
    equal(await stage.enqueue(name), "queued");
    await rejects(fill, { code: "OVERLOADED" });
  });
  await act(client);
}
