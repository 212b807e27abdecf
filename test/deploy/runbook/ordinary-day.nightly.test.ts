// A healthy cluster through an ordinary day, with a real Prometheus and the shipped rules. Their times are a tenth.

import { deepEqual, equal, ok } from "node:assert/strict";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { acquireTicket, type Client, connect, releaseTicket } from "../../../src/client/index.ts";
import { patient } from "../../interop/clients/scenario.ts";
import { needing } from "../../support/needs.ts";
import { until } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";
import { startPrometheus } from "../prometheus.ts";
import { Operator, tasks } from "./operator.ts";

const test = suite("an ordinary day");

const read = (path: string): string => readFileSync(join(root, path), "utf8");
const seconds: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 };
const longWaitMs = 60_000;
/** These measure the machine of the test. */
const ofSpeed = ["LockmgrSlowRequests", "LockmgrSlowDisk"];
// Three nodes with one thread each share a disk, so a slow flush must not count as a failed leader.
process.env.RAFT_ELECTION_TIMEOUT_MS = "3000";

const shortenedRules = (): string =>
  read("deploy/prometheus/rules.yml")
    .replace(/(?<=for: |offset |\[)(\d+)([smhd])\b/g, (_, count, unit) => `${(count * (seconds[unit] ?? 0)) / 10}s`)
    .replace("> 600\n", `> ${longWaitMs / 1_000}\n`);

const announcedFor = (task: string): string[] =>
  new RegExp(`^\\| ${task} \\|.*`, "m").exec(read("docs/operate/RUNBOOK.md"))?.[0].match(/Lockmgr\w+/g) ?? [];

/** A scheduled job on two hosts, and jobs in a queue, of which one is called off. */
async function work(one: Client, other: Client, counts: { runs: number; skips: number }): Promise<void> {
  for (const host of [one, other]) {
    const attempt = await host.tryAcquire("report", { holdAtLeastMs: 1_000 });
    counts[attempt.acquired ? "runs" : "skips"] += 1;
    if (attempt.acquired) await attempt.lock.release();
  }
  const ticket = await acquireTicket(one, "mail", 300_000);
  await other.withLock("mail", { ticket, recordResult: true }, () => undefined);
  await releaseTicket(one, await acquireTicket(one, "mail", 300_000));
  await pause(500);
}

needing("micromamba", test)(
  "no task ends with a warning, and only the alerts that the runbook announces fire",
  async () => {
    await using operator = new Operator();
    const { path, httpPort } = operator.cluster;
    operator.triesRevokedTokens = false;
    await operator.found();
    await operator.type('lockmgr add-principal cluster prometheus --see ""');
    await operator.deliver();
    await operator.type("lockmgr snapshot save last.backup");
    operator.flags = ["--strict"];
    await operator.assertConfirmed();

    const [targets, rules] = [path("../targets.json"), path("../rules.yml")];
    const listTargets = () => {
      const list = operator
        .running()
        .map((node) => ({ targets: [`127.0.0.1:${httpPort(node)}`], labels: { node, instance: node } }));
      writeFileSync(`${targets}.new`, JSON.stringify(list));
      renameSync(`${targets}.new`, targets);
    };
    listTargets();
    writeFileSync(rules, shortenedRules());
    const job = {
      job_name: "lockmgr",
      scrape_interval: "3s",
      scheme: "https",
      tls_config: { ca_file: path("prometheus/ca.pem") },
      authorization: { credentials_file: path("prometheus/token") },
      honor_labels: true,
      file_sd_configs: [{ files: [targets] }],
    };
    const prometheus = await startPrometheus({ rule_files: [rules], scrape_configs: [job] });
    const listing = setInterval(listTargets, 500);
    const open = () => connect([], { ...patient, profile: path("operator") });
    await using one = await open();
    await using other = await open();
    const counts = { runs: 0, skips: 0 };
    let isOver = false;
    const working = (async () => {
      while (!isOver) await work(one, other, counts);
    })();
    // The end of the day awaits it.
    working.catch(() => undefined);
    try {
      const leadership = await one.elect("scheduler");
      const standbySince = performance.now();
      void other.elect("scheduler").catch(() => undefined);

      const seen = new Set<string>();
      /** An alert counts for the task in which it has become active. */
      const check = async (task: string, allowed: readonly string[]) => {
        const isScraped = async () => (await prometheus.query("up == 1")).length === operator.running().length;
        await until("Prometheus reaches all nodes", isScraped);
        await pause(5_000);
        const activations = 'ALERTS_FOR_STATE and ignoring (alertstate) ALERTS{alertstate="firing"}';
        const fired = await prometheus.query(`max_over_time((${activations})[1h:1s])`);
        const news = fired.filter((alert) => !seen.has(JSON.stringify(alert)));
        for (const alert of news) seen.add(JSON.stringify(alert));
        const unexpected = news.filter(({ labels }) => ![...allowed, ...ofSpeed].includes(labels.alertname ?? ""));
        deepEqual(unexpected, [], task);
        if (task !== "Remove a node") return;
        const notReady = news.filter(({ labels }) => labels.alertname === "LockmgrNotReady" && labels.node !== "n4");
        deepEqual(notReady, [], "the remaining nodes stay ready");
      };
      await check("the morning", []);
      for (const task of tasks.filter((each) => each !== "Restore the cluster")) {
        await operator.follow(task, "none");
        await check(task, announcedFor(task));
      }
      await operator.restartAll();
      await check("a rolling restart", announcedFor("Upgrade the archive"));
      await pause(Math.max(0, standbySince + longWaitMs + 5_000 - performance.now()));
      await check("the evening", []);
      equal(leadership.state, "held");
      ok(counts.runs > 0 && counts.skips > 0);

      // The same Prometheus does see a cause.
      await one.withLock("a", () => one.withLock("a", () => undefined).catch(() => undefined));
      const deadlocks = 'ALERTS{alertname="LockmgrDeadlocks", alertstate="firing"}';
      await until("a deadlock raises its alert", async () => (await prometheus.query(deadlocks)).length > 0);
      const rejections = 'ALERTS{alertname="LockmgrClientsRejected"}';
      deepEqual(await prometheus.query(rejections), []);
      operator.triesRevokedTokens = true;
      await operator.assertConfirmed();
      await until("the revoked tokens are noticed", async () => (await prometheus.query(rejections)).length > 0);
    } finally {
      isOver = true;
      clearInterval(listing);
      await Promise.all([prometheus.stop(), working]);
    }
  },
);

test.run();
