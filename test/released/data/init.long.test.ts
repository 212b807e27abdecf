// The folders that `init` of a release has written stay usable. They contain keys, so the release writes them here.

import { equal, ok } from "node:assert/strict";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { buildRelease, isSince, testedReleases } from "../../../tools/releases.ts";
import { type SecureCluster, secureCluster } from "../../deploy/secure-cluster.ts";
import { patienceMs, slowly, until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("released/data/init");

function connectAs(cluster: SecureCluster, name: string) {
  const times = { ttlMs: 600_000, connectTimeoutMs: patienceMs, requestTimeoutMs: patienceMs };
  return connect([], { ...times, profile: cluster.path(name) });
}

for (const release of testedReleases.filter((name) => isSince("05462bb5", name))) {
  test(`a cluster of ${release} keeps its lock in today's node, and today's commands change it`, async () => {
    const old = join(await buildRelease(release), "dist/src/cli/main.js");
    await using cluster = secureCluster();
    await cluster.type("lockmgr init cluster --nodes n1=n1.example", old);
    await cluster.type("lockmgr add-principal cluster billing --hold billing/", old);
    // The release begins these changes, and today's commands finish them.
    const canReplace = isSince("c571f2e0", release);
    if (canReplace) {
      await cluster.type("lockmgr replace-token cluster billing", old);
      await cluster.type("lockmgr replace-ca cluster --step 1", old);
    }
    await cluster.type("lockmgr serve --dir cluster/n1", old);
    await cluster.untilServing("n1");
    await using billing = await connectAs(cluster, "billing");
    const { token } = await billing.acquire("billing/kept");

    await cluster.kill("n1");
    if (canReplace) {
      await cluster.type("lockmgr replace-token cluster billing --finish");
      for (const step of [2, 3]) await cluster.type(`lockmgr replace-ca cluster --step ${step}`);
    }
    await cluster.type("lockmgr add-principal cluster mail --hold mail/");
    await cluster.type("lockmgr renew-certificates cluster");
    await cluster.type("lockmgr serve --dir cluster/n1");
    await cluster.untilServing("n1");
    await cluster.type("lockmgr add-node cluster n2=n2.example");
    await cluster.type("lockmgr serve --dir cluster/n2");
    await until(
      "both nodes vote",
      async () => {
        const members = await cluster.type("lockmgr --profile cluster/operator member list");
        return members.match(/ (leader|follower) /g)?.length === 2;
      },
      slowly,
    );

    equal((await billing.verify("billing/kept", token)).current, true);
    await using mail = await connectAs(cluster, "mail");
    ok((await mail.acquire("mail/new")).token > token);
  });
}

test.run();
