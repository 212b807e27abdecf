// Checks the alert rules with promtool: their syntax, and for which series of values each alert fires.

import { deepEqual, equal, notEqual, ok } from "node:assert/strict";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { command as lockmgr } from "../cli/commands.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import type { Report } from "../support/report.ts";
import { type RunResult, root, run } from "../support/run.ts";
import { type AlertCase, alertCases } from "./alert-cases.ts";
import { usePromtool } from "./tools.ts";

export async function checkAlerts(report: Report): Promise<void> {
  await usePromtool();
  const rules = readFileSync(join(root, "deploy", "prometheus", "rules.yml"), "utf8");
  await report.rule("Prometheus loads the alert rules", async () => {
    const { code, output } = await promtool("check", { "rules.yml": rules });
    equal(code, 0, output);
  });
  await report.rule("Prometheus accepts the job for a cluster of init, with the folder of its principal", async () => {
    const cwd = join(temporaryDirectory(), "cluster");
    const check = (): Promise<RunResult> => run("promtool", ["check", "config", "init-cluster.yml"], { cwd });
    equal((await lockmgr(["init", cwd, "--nodes", "n1=n1.example"])).code, 0);
    cpSync(join(root, "deploy", "prometheus"), cwd, { recursive: true });
    notEqual((await check()).code, 0);
    equal((await lockmgr(["add-principal", cwd, "prometheus", "--see", ""])).code, 0);
    const { code, output } = await check();
    equal(code, 0, output);
  });
  await report.rule("Prometheus rejects invalid alert rules", async () => {
    for (const [right, wrong] of [
      ["last_over_time", "last_over_tim"],
      ["humanizeDuration", "humaniseDuration"],
    ] as const) {
      ok(rules.includes(right), right);
      const { code, output } = await promtool("check", { "rules.yml": rules.replace(right, wrong) });
      notEqual(code, 0);
      ok(output.includes(wrong), output);
    }
  });
  await report.rule("Prometheus accepts every query of the dashboard", async () => {
    const dashboard = readFileSync(join(root, "deploy", "grafana", "dashboards", "lockmgr.json"), "utf8");
    const queries = [...dashboard.matchAll(/"expr": (".*")/g)].map(([, query = ""]) =>
      JSON.parse(query.replace(/\$__(rate_interval|range|interval)/g, "5m")),
    );
    ok(queries.length > 0);
    const groups = queries.map((expr, at) => ({ name: `${at}`, rules: [{ record: `query${at}`, expr }] }));
    const { code, output } = await promtool("check", { "rules.yml": JSON.stringify({ groups }) });
    equal(code, 0, output);
  });
  await report.rule("every alert has a case in which it fires", () => {
    const fired = Object.values(alertCases).flatMap(({ firing }) => Object.values(firing).flat());
    deepEqual(
      rules.match(/(?<=- alert: )\w+/g)?.filter((alert) => !fired.some((one) => one.split(" ")[0] === alert)),
      [],
    );
  });
  for (const [name, alertCase] of Object.entries(alertCases)) {
    await report.rule(`alerts: ${name}`, async () => {
      const { code, output } = await promtool("test", { "rules.yml": rules, "test.yml": testFile(alertCase) });
      equal(code, 0, output);
    });
  }
}

/** Compares all alerts that fire, so a case also shows that no other one does. */
function testFile({ step = "1m", series, firing }: AlertCase): string {
  const inJob = (name: string): string => name.replace(/^(\w+)(?:\{(.*)\})?$/, '$1{job="lockmgr",$2}');
  const sample = (alert: string): object => {
    const [name, about] = alert.split(" ");
    return { labels: `{alertname="${name}"${about === undefined ? "" : `,${about}`}}`, value: 1 };
  };
  const test = {
    interval: step,
    input_series: Object.entries(series).map(([name, values]) => ({ series: inJob(name), values })),
    promql_expr_test: Object.entries(firing).map(([time, alerts]) => ({
      expr: 'count without (job, severity, alertstate) (ALERTS{alertstate="firing"})',
      eval_time: time,
      exp_samples: alerts.map(sample),
    })),
  };
  return JSON.stringify({ rule_files: ["rules.yml"], evaluation_interval: step, tests: [test] });
}

/** Runs the command with the last of these files. */
async function promtool(command: "check" | "test", files: Readonly<Record<string, string>>): Promise<RunResult> {
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-prometheus-"));
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    return await run("promtool", [command, "rules", ...Object.keys(files).slice(-1)], { cwd: folder });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
