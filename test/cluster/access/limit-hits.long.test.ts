// Real nodes: any of them tells which limits have rejected calls at another, but only to those who may see the usage.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { hashOf } from "../../../src/cli/commands/token.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { suite } from "../../support/suite.ts";

const test = suite("cluster/limit hits");

const principals = {
  web: { tokens: [hashOf("web")], hold: ["web/"], limits: { per_second: 1 } },
  feed: { tokens: [hashOf("feed")], see: [""], limits: { watches: 1 } },
  calm: { tokens: [hashOf("calm")], hold: ["calm/"], limits: { per_second: 1_000 } },
  ops: { tokens: [hashOf("ops")], manage: [""] },
};
const accessFile = join(temporaryDirectory(), "access.json");
writeFileSync(accessFile, JSON.stringify({ principals, anonymous: { see: [""] } }));

test("a node names the rate and watch limits that another member enforces", () =>
  withCluster({ size: 3, env: { ACCESS_FILE: accessFile } }, async ({ sites }) => {
    const ending = new AbortController();
    const get = (node: number, token: string, path: string) =>
      fetch(`${at(sites, node).http}/v1/${path}`, {
        headers: { authorization: `Bearer ${token}` },
        signal: ending.signal,
      });
    const hitsFor = async (token: string) =>
      ((await (await get(0, token, "cluster")).json()) as { limit_hits: unknown[] }).limit_hits;
    const [ofFeed, ofWeb] = [
      { principal: "feed", limit: "watches" },
      { principal: "web", limit: "per_second" },
    ];
    assert.equal(await hitsFor("ops"), []);
    const watch = await get(1, "feed", "events?prefix=a");
    assert.is(watch.status, 200);
    await until("both limits are reported", async () => {
      for (const token of ["web", "web", "web", "calm"]) await (await get(1, token, `locks/${token}%2Fa`)).text();
      await (await get(1, "feed", "events?prefix=b")).text();
      return (await hitsFor("ops")).length >= 2;
    });
    assert.equal(await hitsFor("ops"), [ofFeed, ofWeb]);
    assert.equal([await hitsFor("feed"), await hitsFor("calm")], [[ofFeed], []]);
    await watch.body?.cancel();
    ending.abort();
  }));

test.run();
