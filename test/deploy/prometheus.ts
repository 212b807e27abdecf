// A real Prometheus that scrapes often, and the queries of docs/operate/MONITORING.md for the metrics of applications.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { blocksOf } from "../docs/page.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { freePort } from "../support/nodes/ports.ts";
import { root } from "../support/run.ts";
import { startServer } from "../support/servers.ts";
import { usePrograms } from "./tools.ts";

export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export interface Prometheus {
  readonly query: (expression: string) => Promise<Sample[]>;
  readonly stop: () => Promise<void>;
}

/** `configuration` is that of prometheus.yml. Throws `Missing` if the program cannot be installed. */
export async function startPrometheus(configuration: object): Promise<Prometheus> {
  await usePrograms("prometheus");
  const [directory, port] = [temporaryDirectory(), await freePort()];
  const url = `http://127.0.0.1:${port}`;
  const global = { scrape_interval: "1s", evaluation_interval: "1s" };
  writeFileSync(join(directory, "prometheus.yml"), JSON.stringify({ global, ...configuration }));
  const { stop } = await startServer(directory, {
    program: "prometheus",
    args: [`--web.listen-address=127.0.0.1:${port}`],
    port,
    env: {},
    isReady: async () => (await fetch(`${url}/-/ready`).catch(() => null))?.ok === true,
  });
  const query = async (expression: string) => {
    const response = await fetch(`${url}/api/v1/query?${new URLSearchParams({ query: expression })}`);
    if (!response.ok) throw new Error(`${expression}\n${await response.text()}`);
    const { data } = (await response.json()) as { data: { result: { metric: Sample["labels"]; value: string[] }[] } };
    return data.result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }));
  };
  return { query, stop };
}

export function applicationQueries(): Readonly<Record<"slowWaits" | "skippedRuns" | "lostLocks", string>> {
  const blocks = blocksOf(readFileSync(join(root, "docs/operate/MONITORING.md"), "utf8"));
  const [slowWaits = "", skippedRuns = "", lostLocks = ""] = blocks
    .filter(({ language, text }) => language === "promql" && text.includes("lockmgr_client_"))
    .map(({ text }) => text);
  return { slowWaits, skippedRuns, lostLocks };
}
