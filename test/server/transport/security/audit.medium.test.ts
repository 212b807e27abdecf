// AUDIT=writes with a real node.

import * as assert from "uvu/assert";
import { leaseClient, statelessClient } from "../../../cluster/clients/clients.ts";
import { at, type Cluster, withCluster } from "../../../support/nodes/cluster.ts";
import { until } from "../../../support/patience.ts";
import { suite } from "../../../support/suite.ts";

const test = suite("transport/security: audit of a node");
const options = { size: 1, env: { AUDIT: "writes", HISTORY_AGE_MAX: "0", FIRST_TOKEN: "1" } };

const post = async ({ sites }: Cluster, path: string, body: object) =>
  (await fetch(`${at(sites, 0).http}/v1/locks/${path}`, { method: "POST", body: JSON.stringify(body) })).text();

/** Waits for `count` lines with this field. */
async function linesWith({ nodes }: Cluster, field: "event" | "outcome", count: number): Promise<string[]> {
  const read = () =>
    at(nodes, 0)
      .stdout()
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line))
      .filter((line) => line.msg === "audit" && field in line);
  await until(`${count} lines have the field ${field}`, () => read().length >= count);
  return read().map(({ [field]: what, owner, token, tokens, holder, reason }) =>
    [what, owner, token, tokens, holder && `by ${holder.owner} ${holder.token}`, reason].filter(Boolean).join(" "),
  );
}

test("the lines of all three interfaces name owner, token and holder", () =>
  withCluster(options, async (cluster) => {
    const { grpc } = at(cluster.sites, 0);
    const [stateless, leased] = [statelessClient(grpc), leaseClient(grpc)];
    try {
      const { lease } = await leased.createLease({ owner: "carl", ttlSeconds: 300 });
      await post(cluster, "a:acquire", { owner: "anna", ttl_ms: 300_000 });
      await stateless.acquire({ lock: "b", client: "bert", timeoutMs: 300_000 });
      await leased.acquire({ lock: "c", owner: "carl", lease });
      await post(cluster, "b:acquire", { owner: "anna", ttl_ms: 300_000 });
      await stateless.acquire({ lock: "c", client: "bert", timeoutMs: 300_000 });
      await leased.acquire({ lock: "a", owner: "carl", lease }).catch(() => undefined);
      await post(cluster, "a:forceRelease", { reason: "stuck" });
      await stateless.release({ lock: "b", client: "bert", token: 2 });
      await leased.release({ lock: "c", lease });
      await post(cluster, "d:acquire", { lease_id: `${lease}` });
    } finally {
      stateless.close();
      leased.close();
    }
    const grants = ["granted anna 1", "granted bert 2", "granted carl 3"];
    assert.equal(await linesWith(cluster, "outcome", 11), [
      "leaseOpened carl",
      ...grants,
      "busy anna by bert 2",
      "held bert by carl 3",
      "held carl by anna 1",
      "forced 1 stuck",
      "released bert 2",
      "released 3",
      "granted 4",
    ]);
    assert.equal(await linesWith(cluster, "event", 7), [
      ...grants,
      "forced anna 1 stuck",
      "released bert 2",
      "released carl 3",
      "granted carl 4",
    ]);
  }));

test("an expiry has one line, which a replay does not repeat", () =>
  withCluster(options, async (cluster) => {
    await post(cluster, "a:acquire", { owner: "anna", ttl_ms: 1_000 });
    assert.equal(await linesWith(cluster, "event", 2), ["granted anna 1", "expired anna 1"]);
    await cluster.kill(0);
    await cluster.restart(0);
    await post(cluster, "a:acquire", { owner: "bert", ttl_ms: 300_000 });
    assert.match((await linesWith(cluster, "event", 1)).join(), /^granted bert \d+$/);
  }));

test.run();
