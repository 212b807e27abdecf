// The table of metrics agrees with a real node, and with the dashboard, the alerts and the guides.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { accessDenied, overLimit } from "../../../../../src/transport/api/metrics.ts";
import { errorCodes, errorStatuses } from "../../../../../src/transport/api/monitoring/activity.ts";
import { metricTable } from "../../../../../src/transport/api/monitoring/table.ts";
import { at, withCluster } from "../../../../support/nodes/cluster.ts";
import { root } from "../../../../support/run.ts";
import { suite } from "../../../../support/suite.ts";

const test = suite("transport/api/monitoring: table");

const read = (path: string): string => readFileSync(join(root, path), "utf8");
const rules = read("deploy/prometheus/rules.yml");
const metrics = Object.values(metricTable).flat();
const matches = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found = ""]) => found);

test("names are unique, only counters end with _total, and every metric has a help text", () => {
  assert.is(new Set(metrics.map(({ name }) => name)).size, metrics.length);
  for (const { name, type, help } of metrics) {
    assert.is(name.endsWith("_total"), type === "counter", name);
    assert.match(help, /^[^\n\\|]+\.$/, name);
  }
});

test("the dashboard, the alerts and the guides use only metrics of the table", () => {
  const names = metrics.flatMap(({ name, type }) =>
    type === "histogram" ? [name, `${name}_bucket`, `${name}_count`, `${name}_sum`] : [name],
  );
  const guides = ["MONITORING", "OPERATIONS", "RUNBOOK", "CONFIGURATION", "DEPLOYMENT", "PERFORMANCE"]
    .map((name) => `docs/operate/${name}.md`)
    .concat("docs/reference/METRICS.md");
  for (const path of ["deploy/grafana/dashboards/lockmgr.json", "deploy/prometheus/rules.yml", ...guides]) {
    // The metrics of clients have a test of their own: test/sdk/metrics.long.test.ts.
    const unknown = matches(read(path), /\b(lockmgr_(?!client_)[a-z_]*[a-z])\b/g).filter(
      (name) => !names.includes(name),
    );
    assert.equal(unknown, [], path);
  }
});

test("the alerts and the activity agree on which requests have failed", () => {
  assert.ok(rules.includes(`code=~"${errorCodes.join("|")}"`));
  assert.ok(rules.includes(`status!="${overLimit}"`));
  assert.ok(rules.includes(`status="${accessDenied}"`));
  assert.ok(rules.includes(`status=~"${errorStatuses.join("|")}"`));
});

test("a real node has a value for every metric, and measures what a client does", () =>
  withCluster({ size: 1 }, async ({ sites }) => {
    const { http } = at(sites, 0);
    const post = (verb: string, body: object) =>
      fetch(`${http}/v1/locks/a:${verb}`, { method: "POST", body: JSON.stringify(body) });
    assert.is((await post("acquire", { owner: "me", ttl_ms: 300_000 })).status, 200);
    assert.is((await post("forceRelease", { reason: "test" })).status, 200);
    const text = await (await fetch(`${http}/metrics`)).text();
    const silent = metrics.filter(({ name }) => !new RegExp(`^${name}(_count)?[{ ]`, "m").test(text));
    // This node has no access file, no certificates, no other regions and no strangers, and has served no stream.
    assert.equal(
      silent.map(({ name }) => name.replace("lockmgr_", "")),
      [
        "streams_total",
        ...(metricTable.Principals ?? []).map(({ name }) => name.replace("lockmgr_", "")),
        "peers_stranger",
        "peer_cleartext_allowed",
        "peer_cleartext_connections",
        "region_reachable",
        "region_round_trip_seconds",
        "tls_expires_seconds",
        "reload_failed",
        "tokens_returned",
      ],
    );
    const declared = matches(text, /^# TYPE (\S+)/gm);
    assert.equal(matches(text, /^# HELP (\S+) \S/gm), declared);
    assert.equal(matches(text, /^# TYPE (\S+_total) (?!counter)/gm), []);
    const series = ["gateway_refused_total", "lock_wait_seconds_count", "lock_hold_seconds_count"];
    assert.equal(
      series.map((name) => matches(text, new RegExp(`^(lockmgr_${name})\\{`, "gm")).length),
      [10, 4, 4],
    );
    assert.match(text, /^lockmgr_lock_hold_seconds_count\{ending="forced"\} 1$/m);
    // An alert with a bucket that does not exist would never fire.
    const [bound] = matches(rules, /lockmgr_lock_wait_seconds_bucket\{outcome="timed-out", le="(.*?)"/g);
    assert.match(text, `\nlockmgr_lock_wait_seconds_bucket{outcome="timed-out",le="${bound}"} 0\n`);
    assert.match(text, /^lockmgr_raft_is_leader 1$/m);
    assert.match(text, /^lockmgr_storage_used_ratio 0\.\d+/m);
    for (const name of ["storage_flush", "lock_apply"]) {
      assert.ok(Number(matches(text, new RegExp(`^lockmgr_${name}_seconds_sum (.*)`, "gm"))[0]) > 0, name);
    }
  }));

test.run();
