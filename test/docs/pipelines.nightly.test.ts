// The three pipelines of docs/use/PIPELINES.md with a fault at every stage. The scenes run concurrently, because many
// of them wait. `SCENES=GitLab npm test -- pipelines.nightly` runs only those whose name contains the text.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { argumentsOf, type ProcessEntry, readProcess } from "../../src/cli/run/process-table.ts";
import { skippedWithout } from "../support/needs.ts";
import { at } from "../support/nodes/cluster.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { lackOf, type Point, type Recipe, recipes, type Scene, type Stage, withScene } from "./pipelines.ts";

const test = suite("docs/pipelines with faults");

/** Scenes with outages mostly wait, and the others mostly compute. */
const lanes = {
  waiting: { count: 12, runs: [] as Promise<unknown>[] },
  busy: { count: 2, runs: [] as Promise<unknown>[] },
};

function scene(recipe: Recipe, name: string, lane: keyof typeof lanes, play: (scene: Scene) => Promise<void>): void {
  const [title, lack, { count, runs }] = [`${recipe}: ${name}`, lackOf(recipe), lanes[lane]];
  if (!title.includes(process.env.SCENES ?? "")) return;
  const played = Promise.resolve(runs.at(-count)).then(() => (lack === "" ? withScene(recipe, play) : undefined));
  runs.push(played.catch(() => undefined));
  skippedWithout(lack, test)(title, () => played);
}

/** The process and its ancestors, up to the runner. */
function chainOf(pid: number): ProcessEntry[] {
  const entry = readProcess(pid) ?? assert.fail(`process ${pid} has ended`);
  return entry.parent === process.pid ? [entry] : [entry, ...chainOf(entry.parent)];
}

const isRunning = ({ pid }: ProcessEntry): boolean => readProcess(pid)?.isRunning === true;
const isInLastJob = (pid: number): boolean =>
  readFileSync(`/proc/${pid}/environ`, "latin1").split("\0").includes("CI_JOB_NAME=clean-up");

function kill(processes: readonly ProcessEntry[], signal: NodeJS.Signals): void {
  for (const { pid } of processes) {
    try {
      process.kill(pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }
}

const runIn = (chain: readonly ProcessEntry[]): ProcessEntry =>
  chain.findLast(({ pid }) => argumentsOf(pid).includes("deploy")) ?? assert.fail("no run");

/** Sends the signals with which each system cancels a job. */
const cancel: Readonly<Record<Recipe, (chain: readonly ProcessEntry[]) => unknown>> = {
  // To the process group of the script.
  shell: (chain) => kill(chain.filter(({ group }) => group === chain.at(-1)?.group).toReversed(), "SIGTERM"),
  // Only to the process of the step.
  GitHub: (chain) => kill(chain.slice(-2, -1), "SIGINT"),
  // The Docker executor signals one process after another, the newest first, and polls each once a second.
  GitLab: async (chain) => {
    for (const entry of chain.slice(0, -1).filter(isRunning)) {
      kill([entry], "SIGTERM");
      for (let polls = 0; polls < 6 && isRunning(entry); polls++) await sleep(1_000);
    }
  },
};

const scriptsUntil: Readonly<Partial<Record<Stage, readonly string[]>>> = {
  "is-head": [],
  migrate: ["migrate"],
  "roll-back": ["migrate", "roll-back"],
  "roll-out": ["migrate", "roll-out"],
};
const versionFor = (stage: Stage): string => (stage === "roll-back" ? "broken" : "good");

for (const recipe of recipes) {
  for (const seconds of [20, 8]) {
    for (const [version, scripts, result] of [
      ["good", ["migrate", "roll-out"], 0],
      ["broken", ["migrate", "roll-back"], 5],
    ] as const) {
      for (const kind of ["call", "command"] as const) {
        const when = kind === "call" ? "when each call starts" : "when each command ends";
        scene(
          recipe,
          `outages of ${seconds} s ${when} do not change a ${version} deployment`,
          "waiting",
          async (it) => {
            const { cluster } = it;
            let outage: Promise<void> = Promise.resolve();
            // A call finds its connection refused, and a command's node stops responding.
            const { code, output } = await it.deploy(await it.push(version), async (point) => {
              await outage;
              if (point.kind !== kind) return;
              const node = at(cluster.nodes, 0);
              // Unlike a kill, this leaves no gap in the history.
              node.signal(kind === "call" ? "SIGTERM" : "SIGSTOP");
              if (kind === "call") await node.ended;
              outage = sleep(seconds * 1_000).then(() =>
                kind === "call" ? cluster.restart(0) : node.signal("SIGCONT"),
              );
            });
            await outage;
            assert.deepEqual([code === 0, it.ran, await it.results()], [result === 0, scripts, [result]], output);
          },
        );
      }
    }
  }

  for (const stage of ["is-head", "migrate", "roll-back", "roll-out"] as const) {
    const isAt = (point: Point) => point.kind === "command" && point.stage === stage;

    scene(recipe, `a cancellation during ${stage} frees the lock, and is one failed run`, "busy", async (it) => {
      let cancelling: unknown;
      const { code, output } = await it.deploy(await it.push(versionFor(stage)), async (point) => {
        if (isAt(point)) {
          const chain = chainOf(point.pid);
          cancelling = cancel[recipe](chain);
          await until("the command has ended", () => !isRunning(at(chain, 0)));
        }
        // GitLab runs no other job after a cancellation, and gives it no ticket after a timeout. gitlab-ci-local starts
        // that job only if it has skipped none.
        if (point.stage === "clean-up" && isInLastJob(point.pid)) {
          assert.deepEqual((await it.inspect((client) => client.check("deploy"))).holders, []);
        }
      });
      await cancelling;
      // A migration whose process is signalled first has simply failed.
      const scripts = recipe === "GitLab" && stage === "migrate" ? scriptsUntil["roll-back"] : scriptsUntil[stage];
      const results = await it.results();
      assert.deepEqual([code === 0, it.ran, results.length, results.includes(0)], [false, scripts, 1, false], output);
    });

    scene(
      recipe,
      `a kill during ${stage} stops the command, and leaves only a lease of a minute`,
      "busy",
      async (it) => {
        const { code, output } = await it.deploy(await it.push(versionFor(stage)), async (point) => {
          if (!isAt(point)) return;
          const chain = chainOf(point.pid);
          kill([runIn(chain)], "SIGKILL");
          await until("the command has ended", () => !isRunning(at(chain, 0)));
        });
        await it.inspect(async (client) => {
          for (const { leaseId, ttlMs, detached } of (await client.check("deploy")).holders) {
            assert.deepEqual([ttlMs, detached], [60_000, undefined]);
            // Instead of waiting for its TTL.
            await client.revokeLease(leaseId);
          }
        });
        assert.deepEqual([code === 0, it.ran, await it.results()], [false, scriptsUntil[stage], []], output);
      },
    );
  }

  // The cleanup of GitHub cannot learn the exit code of a step.
  const usage = recipe === "GitHub" ? 1 : 64;
  const wrongOptions: readonly (readonly [Stage, readonly string[], readonly number[]])[] = [
    ["is-head", [], []],
    ["migrate", [], [usage]],
    ...(recipe === "GitHub" ? [["roll-back", ["migrate"], [5]] as const] : []),
    ["roll-out", ["migrate"], [usage]],
    ["success", ["migrate", "roll-out"], [usage]],
  ];
  for (const [stage, scripts, results] of wrongOptions) {
    scene(recipe, `a wrong option for ${stage} frees the lock, and rolls nothing back`, "busy", async (it) => {
      const addOption = (point: Point) => point.kind === "call" && point.stage === stage && "--wrong";
      const { code, output } = await it.deploy(await it.push(versionFor(stage)), addOption);
      assert.deepEqual([code === 0, it.ran, await it.results()], [false, scripts, results], output);
    });
  }

  scene(
    recipe,
    "a cancellation just before the migration frees the lock, and rolls nothing back",
    "busy",
    async (it) => {
      const { code, output } = await it.deploy(await it.push("good"), async ({ kind, stage, pid }) => {
        if (kind !== "call" || stage !== "migrate") return;
        const chain = chainOf(pid);
        await cancel[recipe](chain);
        await until("the call has ended", () => !isRunning(at(chain, 0)));
      });
      const results = await it.results();
      assert.deepEqual([code === 0, it.ran, results.length, results.includes(0)], [false, [], 1, false], output);
    },
  );
}

test.run();
