// Uses a cluster, and keeps what its clients were told and what its histories have answered. It judges nothing.

import { setTimeout as pause } from "node:timers/promises";
import * as assert from "uvu/assert";
import { at } from "../../support/nodes/cluster.ts";
import type { Site } from "../../support/nodes/node-process.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { newProc, type Outcome, perform, startWorkload } from "../clients/workload.ts";
import { operationsOf } from "../recording/recording.ts";
import { startRecording } from "../recording/recording-check.ts";
import type { Answer, RunResult, Told } from "./rules.ts";

const locks = ["a", "b", "c"];
const results: readonly RunResult[] = [
  { exit_code: 0 },
  { exit_code: 3 },
  { signal: "SIGKILL" },
  { returned: true },
  { error_type: "JobFailed" },
];

/** Null if the node is down or unavailable. */
async function textOf(url: string, options: RequestInit = {}): Promise<string | null> {
  const reply = await fetch(url, { ...options, signal: AbortSignal.timeout(patienceMs) })
    .then(async (response) => ({ status: response.status, text: await response.text() }))
    .catch(() => null);
  if (reply === null || reply.status === 503) return null;
  assert.is(reply.status, 200, reply.text);
  return reply.text;
}

export class Observer {
  readonly recording = startRecording({ locks: locks.length, nodes: 3, ttlMs: 2_000 });
  readonly answers: Answer[] = [];
  readonly #sites: readonly Site[];
  /** By token. */
  readonly #runs = new Map<number, Told["run"]>();

  constructor(sites: readonly Site[]) {
    this.#sites = sites;
  }

  /**
   * Takes a free lock, for longer than the run. Returns the function that releases it with a result. Both ask the first
   * node, and then one after the other until they have a response.
   */
  async hold(lock: string): Promise<() => Promise<unknown>> {
    const [proc, ttlMs] = [newProc(), 300_000];
    const send = <Body>(verb: string, fields: object, outcomeOf: (body: Body) => Outcome) => {
      const deadline = performance.now() + patienceMs;
      let attempts = 0;
      return async (request_id: string) => {
        assert.ok(performance.now() < deadline, `no node responds to the ${verb} of ${lock}`);
        if (attempts > 0) await pause(100);
        const { http, nodeId: node } = at(this.#sites, attempts++ % this.#sites.length);
        const body = JSON.stringify({ ...fields, request_id });
        const text = await textOf(`${http}/v1/locks/${lock}:${verb}`, { method: "POST", body });
        return { node, outcome: text === null ? null : outcomeOf(JSON.parse(text)) };
      };
    };
    let grant = { token: 0, lease_id: 0 };
    const granted = (body: { granted: typeof grant }): Outcome => {
      grant = body.granted;
      return { kind: "ok", out: "granted", token: grant.token };
    };
    const request = { owner: `client-${proc}`, ttl_ms: ttlMs };
    await perform(this.recording, { proc, action: "acquire", lock, ttlMs }, send("acquire", request, granted));
    const { token, lease_id } = grant;
    const sent = at(results, this.#runs.size % results.length);
    const released = (body: { result_recorded?: true }): Outcome => {
      this.#runs.set(token, { sent, isRecorded: body.result_recorded === true });
      return { kind: "ok", out: "released" };
    };
    const intent = { proc, action: "release", lock, token } as const;
    return () => perform(this.recording, intent, send("release", { token, lease_id, result: sent }, released));
  }

  /** Null if the node is down or unavailable. The first pages are short, so that holds end between them. */
  async read({ http, nodeId: node }: Site): Promise<Answer | null> {
    const pages: (Answer & { readonly next_page_token: string })[] = [];
    do {
      const page_size = String(pages.length < 3 ? 1 : 500);
      const query = new URLSearchParams({ page_size, page_token: pages.at(-1)?.next_page_token ?? "" });
      const text = await textOf(`${http}/v1/history?${query}`);
      if (text === null) return null;
      pages.push(JSON.parse(text));
    } while (pages.at(-1)?.next_page_token);
    const answer = { node, records: pages.flatMap(({ records }) => records), gaps: pages.flatMap(({ gaps }) => gaps) };
    this.answers.push(answer);
    return answer;
  }

  /** Gets an answer from each node that must account for everything so far, because it has a new token. */
  async settle(): Promise<void> {
    const mark = `mark-${this.answers.length}`;
    const release = await this.hold(mark);
    const hasMark = async (site: Site) => (await this.read(site))?.records.some(({ lock }) => lock === mark) ?? false;
    await Promise.all(this.#sites.map((site) => until(`${site.nodeId} lists ${mark}`, () => hasMark(site))));
    await release();
  }

  /** Clients compete for locks, a job runs, and all histories are read, until `during` ends. */
  async underLoad(during: () => Promise<void>): Promise<void> {
    const [recording, sites] = [this.recording, this.#sites];
    const workload = startWorkload({
      recording,
      sites,
      locks,
      clients: 6,
      withinMs: 1_000,
      attemptsMax: 4,
      pauseMs: 100,
    });
    let isRunning = true;
    const readers = sites.map(async (site) => {
      for (; isRunning; await pause(700)) await this.read(site);
    });
    const runJobs = async (): Promise<void> => {
      for (; isRunning; await pause(200)) await (await this.hold("job"))();
    };
    const work = during().finally(() => {
      isRunning = false;
      return workload.stop();
    });
    await Promise.all([work, runJobs(), ...readers]);
  }

  told(): Told[] {
    const { lines } = this.recording;
    const transmissions = new Map<number, number>();
    for (const line of lines)
      if (line.kind === "att") transmissions.set(line.id, (transmissions.get(line.id) ?? 0) + 1);
    const first = BigInt(lines.find((line) => line.kind === "inv")?.t ?? 0);
    const origin = Date.now() - Number(process.hrtime.bigint() - first) / 1e6;
    return operationsOf(this.recording).map((operation) => ({
      ...operation,
      owner: `client-${operation.proc}`,
      invokedAt: origin + operation.invokedAt,
      endedAt: origin + operation.endedAt,
      transmissions: transmissions.get(operation.id) ?? 0,
      run: this.#runs.get(operation.token ?? 0),
    }));
  }
}
