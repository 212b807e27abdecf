// How every client inspects locks, and what all its calls have in common: arguments, rights and the trace context.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { at, withCluster } from "../../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { until } from "../../../support/patience.ts";
import { protect } from "../../../support/protection.ts";
import type { Response } from "../driver.ts";
import { expect, type Scenario } from "../scenario.ts";

const hourMs = 3_600_000;

function newTrace(flags = "01") {
  const traceId = randomBytes(16).toString("hex");
  return { traceId, traced: { traceparent: `00-${traceId}-${randomBytes(8).toString("hex")}-${flags}` } };
}

export const queryScenarios: readonly Scenario[] = [
  {
    rule: "check returns the holders, the delays, the length of the queue and the limit",
    run: async ({ name, send, enqueue, other }) => {
      const free = { holders: [], delays: [], queueLength: 0, limit: 0 };
      await expect(send({ op: "check", name }), free);
      const first = await other.acquire(name, { limit: 3, permits: 2, metadata: "größe" });
      const second = await other.acquire(name, { limit: 3 });
      await enqueue({ limit: 3 });
      const common = { owner: "other", leaseId: other.leaseId, mode: "semaphore" } as const;
      const holders = [
        { ...common, token: first.token, permits: 2, metadata: "größe" },
        { ...common, token: second.token, permits: 1, metadata: "" },
      ];
      await expect(send({ op: "check", name }), { holders, delays: [], queueLength: 1, limit: 3 });

      for (const mode of ["shared", "exclusive"] as const) {
        const { name: lock, token } = await other.acquire(`${name}/${mode}`, { mode, lockDelayMs: hourMs });
        const holder = { ...common, mode, token, permits: 1, metadata: "" };
        await expect(send({ op: "check", name: lock }), { ...free, holders: [holder] });
        await other.forceRelease(lock, { reason: "test" });
        await expect(send({ op: "check", name: lock }), { ...free, delays: [{ owner: "other", token }] });
      }
    },
  },
  {
    rule: "verify accepts only the token of a current grant of that lock",
    run: async ({ name, send, hold, other }) => {
      const verify = (token: number, lock = name) => send({ op: "verify", name: lock, token });
      const first = await other.acquire(name);
      await expect(verify(first.token), { current: true, holder: "other" });
      await expect(verify(first.token, `${name}/another`), { current: false });
      await first.release();
      await expect(verify(first.token), { current: false });
      const token = await (await hold()).token();
      await expect(verify(token), { current: true, holder: name });
      // The last one has the same low 32 bits.
      for (const stale of [first.token, token + 1, token + 2 ** 32]) await expect(verify(stale), { current: false });
    },
  },
  {
    rule: "an invalid election, watch or query names its problem, and does not disturb the leader",
    run: async ({ name, send, campaign, watch, observe, other }) => {
      const leader = campaign({ value: "kept" });
      const token = await leader.token();
      const long = "x".repeat(100_000);
      const cases: readonly (readonly [() => Promise<Response>, RegExp])[] = [
        [() => campaign({ name: "" }).response, /name|lock/],
        [() => campaign({ name: long }).response, /512/],
        [() => campaign({ value: long }).response, /4096/],
        [() => campaign({ waitMs: -5 }).response, /wait|timeout/i],
        [() => leader.proclaim(long), /4096/],
        [() => leader.proclaim("ö".repeat(2_049)), /4096/],
        [() => observe("").next(), /name|lock/],
        [() => observe(long).next(), /512/],
        [() => watch({ prefix: long }).next(), /512/],
        [() => watch({ name: long }).next(), /512/],
        [() => watch({ prefix: name, afterRevision: -1 }).next(), /revision/i],
        [() => send({ op: "check", name: "" }), /name|lock/],
        [() => send({ op: "check", name: long }), /512/],
        [() => send({ op: "verify", name: long, token }), /512/],
        [() => send({ op: "verify", name, token: -1 }), /token/i],
      ];
      for (const [call, message] of cases) {
        const { error, message: text = "" } = await call();
        assert.ok(error === "INVALID" && message.test(text), `${call}: ${error}: ${text}`);
      }
      await expect(leader.state(), { held: true });
      assert.equal((await other.verify(name, token)).holder?.metadata, "kept");
    },
  },
  {
    rule: "a call without its right is forbidden, and does not disturb the others",
    connect: null,
    run: async ({ connect, send, campaign, watch, observe, request }) => {
      const { node: env, token } = protect(temporaryDirectory());
      const accessFile = String(env.ACCESS_FILE);
      const { tokens } = JSON.parse(readFileSync(accessFile, "utf8")).principals.client;
      writeFileSync(accessFile, JSON.stringify({ principals: { client: { tokens, hold: ["own/"], see: ["seen/"] } } }));
      await withCluster({ size: 1, env }, async ({ sites }) => {
        const proof = { caFile: String(token.LOCKMGR_CA), token: String(token.LOCKMGR_TOKEN) };
        await expect(connect({ endpoints: at(sites, 0).grpc, ...proof }));
        const leader = campaign({ name: "own/a" });
        await leader.token();
        const forbidden = [
          campaign({ name: "seen/a" }).response,
          request({ names: ["own/b", { name: "seen/a", shared: true }] }).response,
          observe("hidden").next(),
          watch({ name: "hidden" }).next(),
          send({ op: "check", name: "hidden" }),
          send({ op: "verify", name: "hidden", token: 1 }),
        ];
        for (const response of forbidden) await expect(response, { error: "FORBIDDEN" });
        assert.equal(await observe("seen/a").leader(), null);
        await expect(send({ op: "check", name: "own/b" }), { holders: [] });
        await expect(leader.proclaim("still"));
      });
    },
  },
  {
    rule: "each call continues the trace of its caller, and no other",
    run: async ({ name, send, request, campaign, spans }) => {
      const expected = new Map<string, readonly string[]>();
      const traceOf = (...operations: readonly string[]) => {
        const { traceId, traced } = newTrace(operations.length > 0 ? "01" : "00");
        expected.set(traceId, operations);
        return traced;
      };
      const lock = request({ names: [`${name}/lock`], ...traceOf("acquire", "release") });
      await lock.token();
      await expect(send({ op: "check", name }));
      await expect(lock.unlock());
      const leader = campaign(traceOf("acquire"));
      const token = await leader.token();
      await expect(leader.proclaim("new", traceOf("proclaim")));
      await expect(leader.resign(traceOf("release")));
      await expect(send({ op: "check", name, ...traceOf("inspect") }));
      await request().token();
      await expect(send({ op: "check", name, ...traceOf() }));
      await expect(send({ op: "verify", name, token, ...traceOf("inspect") }));

      // A client may send a request twice. Several operations acquire a lock or release it.
      const operationsOf = (id: string) =>
        new Set(
          spans
            .filter(({ traceId }) => traceId === id)
            .flatMap((span) => /^lockmgr\.node\.([a-z]+)/.exec(span.name)?.[1] ?? []),
        );
      await until("the node has exported a span of each call", () =>
        [...expected].every(([id, operations]) => operationsOf(id).size >= operations.length),
      );
      for (const [id, operations] of expected) assert.deepEqual(operationsOf(id), new Set(operations));
    },
  },
];
