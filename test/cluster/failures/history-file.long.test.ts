// A real node whose history fails. test/server/storage/history-actor.medium.test.ts has each kind of failure.

import { readdirSync, readFileSync, truncateSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { historyPathIn } from "../../../src/storage/history/path.ts";
import { needing } from "../../support/needs.ts";
import { withCluster } from "../../support/nodes/cluster.ts";
import { until } from "../../support/patience.ts";

const childrenOf = (pid: number): string[] =>
  readdirSync(`/proc/${pid}/task`).flatMap(
    (thread) => readFileSync(`/proc/${pid}/task/${thread}/children`, "utf8").match(/\d+/g) ?? [],
  );

needing("/proc", test)("a truncated history costs no lock, and a killed node leaves no process", () =>
  withCluster({ size: 1 }, async ({ nodes: [node], kill }) => {
    assert.ok(node);
    const { http, dataDir } = node.site;
    const acquire = async (owner: string) => {
      const body = JSON.stringify({ owner, ttl_ms: 300_000 });
      return (await fetch(`${http}/v1/locks/job:acquire`, { method: "POST", body })).text();
    };
    const owners = async () => {
      const page = (await (await fetch(`${http}/v1/history?lock=job`)).json()) as { records: { owner: string }[] };
      return page.records.map(({ owner }) => owner);
    };
    await acquire("anna");
    await acquire("bert");
    assert.equal(await owners(), ["anna", "bert"]);

    truncateSync(historyPathIn(dataDir), 8_192);
    assert.match(await acquire("carl"), /"held".*"anna"/);
    assert.equal(await owners(), ["anna", "carl"]);
    assert.match(await (await fetch(`${http}/metrics`)).text(), /^lockmgr_history_files_replaced_total 1$/m);

    const children = childrenOf(node.pid);
    assert.is(children.length, 1);
    await kill(0);
    const command = () => readFile(`/proc/${children[0]}/cmdline`, "utf8").catch(() => "");
    await until("the process of the history has ended", async () => (await command()) === "");
  }),
);

test.run();
