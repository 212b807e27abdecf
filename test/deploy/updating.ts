// Updates a release while its pods fail and recover. The real controller of StatefulSets must never delete a healthy
// pod while another one is unhealthy.

import { deepEqual, equal, match, notEqual, rejects } from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { slowly, until } from "../support/patience.ts";
import { root } from "../support/run.ts";
import type { Bench } from "./chart-rules.ts";
import { unvalidated } from "./kubernetes.ts";
import { type Release, releaseIn } from "./live.ts";

const longAgo = { sinceMs: 3_600_000 };

/** Watches which pods of a release are replaced. */
async function watch(release: Release, nodes: number) {
  const uids = async () => (await release.pods()).map(({ uid }) => uid);
  for (let number = 0; number < nodes; number++) await release.setReady(number, true);
  let known = await uids();
  const replaced = async () => (await uids()).flatMap((uid, number) => (known.includes(uid) ? [] : [number]));
  return {
    /** The controller deletes a pod before it reports in the status what it has seen. */
    expectNone: async (ready: number): Promise<void> => {
      await until(
        `the controller has seen ${ready} ready pods`,
        async () => {
          const { metadata, status } = await release.statefulSet();
          return status.observedGeneration === metadata.generation && (status.readyReplicas ?? 0) === ready;
        },
        slowly,
      );
      deepEqual(await uids(), known);
    },
    /** Exactly this pod is replaced, by one of the newest revision. */
    expect: async (number: number): Promise<void> => {
      await until(
        `pod ${number} is updated`,
        async () => {
          const pod = (await release.pods()).find(({ name }) => name === `lockmgr-${number}`);
          const { updateRevision } = (await release.statefulSet()).status;
          return pod?.labels["controller-revision-hash"] === updateRevision && !known.includes(pod.uid);
        },
        slowly,
      );
      deepEqual(await replaced(), [number]);
      known = await uids();
    },
    untilHeld: (): Promise<void> =>
      until(
        "the update is held",
        async () => {
          return (await release.statefulSet()).spec.updateStrategy.rollingUpdate?.partition === nodes;
        },
        slowly,
      ),
  };
}

/** Runs the supervisor with a node of the region "east" that lists these members, or none if there is no leader. */
async function withMembers(release: Release, members: () => readonly object[] | null, check: () => Promise<void>) {
  const server = createServer(({ url }, response) => {
    const body = url === "/v1/cluster" ? { node: { region_id: "east" } } : { members: members() };
    response.writeHead(members() === null ? 503 : 200).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    await release.supervised(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, check);
  } finally {
    server.close();
  }
}

export async function checkUpdating({ report, kubernetes }: Bench): Promise<void> {
  await report.rule("an update waits for unhealthy pods, repairs a broken one, and can be rolled back", async () => {
    const release = releaseIn(kubernetes, "updating");
    const apply = (level: string) => release.apply("minReadySeconds=0", `config.LOG_LEVEL=${level}`);
    await apply("info");
    const pods = await watch(release, 3);

    // The chart holds the update by itself, also for a second time.
    await release.setReady(0, false, longAgo);
    for (const level of ["warn", "error"]) {
      match(await apply(level), /WARNING: no healthy pod is updated while these pods are not ready: lockmgr-0\./);
      await pods.expectNone(2);
    }

    await withMembers(
      release,
      () => null,
      async () => {
        // The broken pod gets the update first.
        await pods.expect(0);
        await pods.untilHeld();
        await pods.expectNone(2);
        await release.setReady(0, true);
        await pods.expect(2);
        await release.setReady(2, true);
        await pods.expect(1);
        await release.setReady(1, true);
        await pods.expectNone(3);

        // A pod fails during an update.
        await apply("debug");
        await pods.expect(2);
        await release.setReady(0, false);
        await pods.untilHeld();
        await release.setReady(2, true);
        await pods.expectNone(2);
        await release.setReady(0, true);
        await pods.expect(1);

        // The update has broken pod 1. Kubernetes would begin the rollback with pod 2.
        await release.setReady(1, false, longAgo);
        await pods.untilHeld();
        await release.helm("rollback lockmgr 1");
        await pods.expect(1);
        await pods.untilHeld();
        await pods.expectNone(2);
        await release.setReady(1, true);
        await pods.expect(2);
      },
    );
  });
}

export async function checkStoppedUpgrade({ report, kubernetes }: Bench): Promise<void> {
  await report.rule("the commands of UPGRADING.md start only updated pods, although the update was held", async () => {
    const release = releaseIn(kubernetes, "stopped");
    await release.apply();
    const pods = await watch(release, 3);
    await release.setReady(0, false);
    const page = readFileSync(join(root, "docs/operate/UPGRADING.md"), "utf8");
    const commands = page.match(/(?<=^\$ )(kubectl|helm) .*/gm) ?? [];
    equal(commands.length, 3);
    await withMembers(
      release,
      () => null,
      async () => {
        await pods.untilHeld();
        const { updateRevision } = (await release.statefulSet()).status;
        for (const command of commands) {
          const flags = command.startsWith("helm") ? `--set image.tag=next ${unvalidated}` : "";
          await kubernetes.must(`${command.replace("-n lockmgr", "-n stopped")} ${flags}`);
        }
        await until("all pods exist", async () => (await release.pods()).length === 3, slowly);
        for (const { name, labels } of await release.pods())
          notEqual(labels["controller-revision-hash"], updateRevision, name);
      },
    );
  });
}

export async function checkSilentMembers({ report, kubernetes }: Bench): Promise<void> {
  const member = (node_id: string, last_contact_ms: number) => {
    const region_id = node_id.split("/")[0];
    return { node_id, region_id, role: "follower", match_index: 1, last_contact_ms };
  };
  for (const [rule, nodes, silent, region] of [
    ["a ready pod that does not respond to the leader holds an update", 3, "east/lockmgr-0", "join={far:9090}"],
    [
      "the only node of a region is not updated while a node of another region is silent",
      1,
      "west/lockmgr-0",
      "regionId=east",
    ],
  ] as const) {
    await report.rule(rule, async () => {
      const release = releaseIn(kubernetes, `silent-${nodes}`);
      const values = [`replicaCount=${nodes}`, region, "minReadySeconds=600"];
      await release.apply(...values);
      const pods = await watch(release, nodes);
      // A node of the region `default` has the same name as a pod.
      const namesake = { ...member("lockmgr-0", 10), region_id: "default" };
      let members = [namesake, member(silent, 60_000)];
      await withMembers(
        release,
        () => members,
        async () => {
          await pods.untilHeld();
          await release.apply(...values, "config.LOG_LEVEL=debug");
          await pods.expectNone(nodes);
          members = [member(silent, 10)];
          await pods.expect(nodes - 1);
          // The updated pod becomes ready, but does not reach the leader.
          members = [member(`east/lockmgr-${nodes - 1}`, 60_000)];
          await release.setReady(nodes - 1, true, { sinceMs: 10_000 });
          await pods.untilHeld();
        },
      );
    });
  }
}

export async function checkUnsupervised({ report, kubernetes }: Bench): Promise<void> {
  await report.rule("without a supervisor, an upgrade is held until it is repeated with healthy pods", async () => {
    const release = releaseIn(kubernetes, "unsupervised");
    await release.apply("supervisor.enabled=false");
    const pods = await watch(release, 3);
    const upgrade = () => release.apply("supervisor.enabled=false", "config.LOG_LEVEL=debug");
    await release.setReady(1, false);
    match(await upgrade(), /Repeat this command when they are ready/);
    await pods.expectNone(2);
    await release.setReady(1, true);
    await upgrade();
    await pods.expect(2);
  });
  await report.rule("after the patches of the README, a hold fails with a conflict until it is forced", async () => {
    const release = releaseIn(kubernetes, "patched");
    await release.apply("supervisor.enabled=false");
    const pods = await watch(release, 3);
    for (const strategy of [{ type: "OnDelete", rollingUpdate: null }, null]) {
      const patch = JSON.stringify({ spec: { updateStrategy: strategy } });
      await kubernetes.must(`kubectl -n patched patch statefulset lockmgr -p '${patch}'`);
    }
    await release.setReady(1, false);
    const upgrade = `upgrade lockmgr helm/lockmgr --reuse-values --set config.LOG_LEVEL=debug ${unvalidated}`;
    await rejects(release.helm(upgrade), /conflict with "kubectl-patch" .*\.spec\.updateStrategy/);
    await pods.expectNone(2);
    await release.helm(`${upgrade} --force-conflicts`);
    await pods.untilHeld();
    await pods.expectNone(2);
  });
}
