// Whatever happens to `run`, its command is dead before another client gets the lock. The command logs the monotonic
// time every few milliseconds, and another client waits for the lock all the time.

import * as assert from "uvu/assert";
import { type Client, connect } from "../../src/client/index.ts";
import { at, type Cluster, leaderOf, startCluster } from "../support/nodes/cluster.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { passes, startProxy, type TcpProxy } from "../support/nodes/tcp-proxy.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { type CommandLog, newCommandLog, parentOf, runs } from "./command-log.ts";
import { endCommands, type Running, startCommand } from "./commands.ts";

const directory = temporaryDirectory();
let cluster: Cluster;
let client: Client;

/** A fault that hits `run` while its command runs and another client waits for the lock. */
interface Scenario {
  readonly title: string;
  /** The signals that the command ignores; `stop` if it suspends itself. */
  readonly ignores: string;
  readonly grace?: string;
  readonly injectFault: (scene: Scene) => void | Promise<void>;
  /** Checks that run once another client has had the lock. */
  readonly after?: (scene: Scene) => Promise<void>;
}

interface Scene {
  readonly log: CommandLog;
  readonly running: Running;
  /** The proxy between `run` and the service. The other client connects directly. */
  readonly cable: TcpProxy;
  /** Resolves with the time at which another client got the lock. */
  readonly granted: Promise<bigint>;
}

const ttl = "20s";
const ttlNs = 20_000_000_000n;

/** The safety margin between client and service. A large one keeps a slow machine from failing the test. */
const allowanceMs = 4_000;

const exitsWith20 = async ({ running }: Scene) => {
  const { code, stderr } = await running.ended;
  assert.is(code, 20, stderr);
};

const scenarios: readonly Scenario[] = [
  ...["", "SIGTERM", "SIGTERM,stop"].flatMap((ignores): Scenario[] => {
    const what = { "": "obeys SIGTERM", SIGTERM: "ignores SIGTERM", "SIGTERM,stop": "has suspended itself" }[ignores];
    return [
      {
        title: `a command that ${what} is dead before the next grant if run is suspended`,
        ignores,
        injectFault: ({ running }) => running.signal("SIGSTOP"),
        after: async (scene) => {
          if (ignores !== "SIGTERM,stop") assert.is(scene.log.hasReceived("SIGTERM"), true);
          scene.running.signal("SIGCONT");
          await exitsWith20(scene);
        },
      },
      {
        title: `a command that ${what} is dead before the next grant if run is killed`,
        ignores,
        injectFault: ({ running }) => running.signal("SIGKILL"),
      },
      {
        title: `a command that ${what} is dead before the next grant if no response of the service arrives`,
        ignores,
        injectFault: ({ cable }) => cable.treat("back", { type: "swallow" }),
        after: exitsWith20,
      },
    ];
  }),
  {
    title: "a command is dead before the next grant if its guardian is suspended and run is disconnected",
    ignores: "SIGTERM",
    injectFault: ({ log, cable }) => {
      process.kill(parentOf(log.pid()), "SIGSTOP");
      cable.treat("back", { type: "swallow" });
    },
    after: exitsWith20,
  },
  {
    title: "a command is dead before the next grant if run is disconnected",
    ignores: "SIGTERM",
    injectFault: ({ cable }) => cable.cut(true),
    after: exitsWith20,
  },
  {
    title: "a command is dead before the next grant if renewals arrive after the deadline",
    ignores: "SIGTERM",
    injectFault: async ({ cable, log }) => {
      cable.treat("there", { type: "hold" });
      await until("the command has received SIGTERM", () => log.hasReceived("SIGTERM"));
      cable.treat("there", passes);
    },
    after: exitsWith20,
  },
  {
    title: "a command with the longest possible grace is dead before the next grant",
    ignores: "SIGTERM",
    grace: "9s",
    injectFault: ({ running }) => running.signal("SIGSTOP"),
  },
];

/** All scenarios run at the same time, because each takes one ttl. */
const scenes = new Map<Scenario, Scene & { readonly faultInjected: Promise<void> }>();
const cables: TcpProxy[] = [];

async function begin({ ignores, grace = "500ms" }: Scenario, leaderPort: number): Promise<Scene> {
  const name = `faults-${cables.length}`;
  const log = newCommandLog(directory, name);
  const cable = await startProxy(leaderPort);
  cables.push(cable);
  const running = startCommand(["run", name, "--ttl", ttl, "--grace", grace, "--", ...log.command()], {
    LOCKMGR_ENDPOINTS: `127.0.0.1:${cable.port}`,
    IGNORES: ignores,
  });
  await log.untilStarted();
  const granted = client.acquire(name).then(async (lock) => {
    const grantedNs = process.hrtime.bigint();
    // Checked immediately after the grant.
    assert.is(runs(log.pid()), false, "the command runs while another client holds its lock");
    await lock.release();
    return grantedNs;
  });
  // The test that awaits `granted` reports the error.
  granted.catch(() => undefined);
  await until("the other client waits", async () => (await client.waiters(name)).length === 1);
  return { log, running, cable, granted };
}

const test = suite("cli/run-faults");

test.before(async () => {
  cluster = await startCluster({
    size: 3,
    env: { CLOCK_ALLOWANCE_MS: String(allowanceMs), LOCK_MIN_TIMEOUT_MS: String(2 * allowanceMs) },
  });
  client = await connect(
    cluster.sites.map(({ grpc }) => grpc),
    { owner: "the next", ttlMs: 60_000 },
  );
  const { grpcPort } = at(cluster.sites, await leaderOf(cluster));
  for (const scenario of scenarios) {
    const scene = await begin(scenario, grpcPort);
    const faultInjected = Promise.resolve(scenario.injectFault(scene));
    faultInjected.catch(() => undefined);
    scenes.set(scenario, { ...scene, faultInjected });
  }
});
test.after(async () => {
  endCommands();
  await client.close();
  for (const cable of cables) await cable.close();
  await cluster.stop();
  removeDirectory(directory);
});

for (const scenario of scenarios) {
  test(scenario.title, async () => {
    const scene = scenes.get(scenario);
    assert.ok(scene);
    const grantedNs = await scene.granted;
    assert.ok(scene.log.lastNs() < grantedNs);
    await scene.faultInjected;
    await scenario.after?.(scene);
    assert.is(runs(scene.log.pid()), false);
  });
}

test("a command keeps running when the leader is killed", async () => {
  const name = "leader-loss";
  const log = newCommandLog(directory, name);
  const running = startCommand(["run", name, "--ttl", ttl, "--grace", "500ms", "--", ...log.command()], {
    LOCKMGR_ENDPOINTS: cluster.sites.map(({ grpc }) => grpc).join(","),
  });
  await log.untilStarted();
  await cluster.kill(await leaderOf(cluster));
  // Longer than the ttl.
  const endNs = process.hrtime.bigint() + ttlNs + ttlNs / 10n;
  await until("a ttl has passed", () => process.hrtime.bigint() > endNs);
  assert.is(runs(log.pid()), true);
  assert.is((await client.verify(name, log.token())).current, true);
  running.signal("SIGINT");
  assert.is((await running.ended).code, 130);
});

test.run();
