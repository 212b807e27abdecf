// Follows "Hold a lock" in HTTP.md with the numbers that it prints. The caller does one thing at a time, as a PHP
// script must, so it renews only between its requests and between the steps of its job.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { at, withCluster } from "../support/nodes/cluster.ts";
import { patienceMs } from "../support/patience.ts";
import { root } from "../support/run.ts";
import { despiteStalls } from "../support/stalls.ts";
import { suite } from "../support/suite.ts";

const test = suite("docs/http");

const page = readFileSync(join(root, "docs/use/HTTP.md"), "utf8");
const guide = page.slice(page.indexOf("## Hold a lock"), page.indexOf("## Waiting for a lock")).replace(/\s+/g, " ");
const printedMs = (pattern: RegExp): number =>
  1_000 * Number(pattern.exec(guide)?.[1] ?? assert.fail(`the guide has no ${pattern}`));

const ttlMs = printedMs(/a TTL of (\d+) seconds/);
const pollMs = printedMs(/`Prefer: wait=(\d+)`/);
const stepMs = printedMs(/Renew again every (\d+) seconds/);
const attemptMs = printedMs(/Give each attempt (\d+) seconds/);
const waitingAttemptMs = printedMs(/a waiting one (\d+)/);
/** The longest pause before a retry. */
const pauseMs = 1_000;
/** A lease without renewals has certainly expired after this time. */
const expiryMs = ttlMs + 1_000;

/** The fields of all responses that the caller reads. */
interface Body {
  readonly lease_id: number;
  readonly usable_ms: number;
  readonly granted?: { readonly token: number; readonly lease_id: number };
  readonly how: string;
}

async function post(url: string, body: object, timeoutMs: number, headers = {}): Promise<Body> {
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body), headers, signal });
  const text = await response.text();
  assert.ok(response.ok, `${url}: ${text}`);
  return JSON.parse(text);
}

/** The wait and the job each outlast the TTL. The first attempt to wait goes to the frozen node. */
async function hold(node: string, frozenNode: string): Promise<void> {
  const lock = `/v1/locks/${randomUUID()}`;
  const { granted: other } = await post(`${node}${lock}:acquire`, { owner: "other", ttl_ms: 300_000 }, patienceMs);

  const { lease_id } = await post(`${node}/v1/leases`, { owner: "caller", ttl_ms: ttlMs }, attemptMs);
  const renew = (body = {}) => post(`${node}/v1/leases/${lease_id}:renew`, body, attemptMs);
  const request = { lease_id, request_id: "wait", wait_ms: patienceMs };
  const wait = (url: string) =>
    post(`${url}${lock}:acquire`, request, waitingAttemptMs, { Prefer: `wait=${pollMs / 1_000}` });

  await assert.rejects(wait(frozenNode), { name: "TimeoutError" });
  await sleep(pauseMs);
  await renew();
  for (let waitedMs = 0; waitedMs < expiryMs; waitedMs += pollMs) {
    assert.equal((await wait(node)).granted, undefined);
    await renew();
  }
  await post(`${node}${lock}:release`, { lease_id: other?.lease_id, token: other?.token }, patienceMs);
  const { token } = (await wait(node)).granted ?? assert.fail("the free lock was not granted");

  for (let workedMs = 0; workedMs < expiryMs; workedMs += stepMs) {
    const sentAt = performance.now();
    const { usable_ms } = await renew({ token });
    await sleep(stepMs);
    assert.ok(performance.now() < sentAt + usable_ms, "a step has outlasted usable_ms");
  }
  assert.deepEqual(await post(`${node}${lock}:release`, { lease_id, token }, attemptMs), { how: "released" });
}

test("a caller with one thread keeps its lease through a frozen node, a long wait and a long job", async () => {
  const frozen = createServer().listen(0, "127.0.0.1");
  await once(frozen, "listening");
  const frozenNode = `http://127.0.0.1:${(frozen.address() as AddressInfo).port}`;
  try {
    await withCluster({ size: 1 }, ({ sites }) =>
      despiteStalls("a caller with one thread", () => hold(at(sites, 0).http, frozenNode)),
    );
  } finally {
    frozen.close().closeAllConnections();
  }
});

test.run();
