// The rules of requests: R1 to R8, and the table of errors.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import type { LockErrorCode } from "../../../../../src/client/errors.cts";
import type { ServerPayload } from "../../../../../src/client/threads/messages.ts";
import { WaitEnd } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { Ending, EventKind } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { at } from "../../../../support/nodes/cluster.ts";
import type { Kind, ScriptedNode } from "../../../../support/scripted-node/node.ts";
import {
  denied,
  error,
  forbidden,
  noLeader,
  overloaded,
  queued,
  rateLimited,
  unauthenticated,
  unexpected,
  waitEnded,
} from "../../../../support/scripted-node/table.ts";
import type { LockFields } from "../../driver.ts";
import { expect, type Request } from "../../scenario.ts";
import {
  assertAtLeast,
  assertAtMost,
  assertPaced,
  assertPending,
  type Context,
  linger,
  patienceMsMax,
  type Script,
} from "../script.ts";

const alwaysRetried = [noLeader, error(status.DEADLINE_EXCEEDED, "deadline-exceeded"), rateLimited];
const timedOut = waitEnded(WaitEnd.WAIT_END_TIMEOUT);

/** The next calls of this kind get these responses, and further ones those of the table. */
function respondWith(node: ScriptedNode, kind: Kind, responses: readonly ServerPayload[]): void {
  const remaining = [...responses];
  node.on(kind, ({ respond }) => respond(remaining.shift()));
}

/** Leaves a block without waiting for its release, and returns that call. */
async function unawaitedRelease({ node, hold }: Context) {
  const lock = await hold("a", { waitForRelease: false });
  node.withhold("release", "acquire");
  await expect(lock.unlock());
  return { lock, release: await node.next("release") };
}

/** Returns a request that the node has queued, with its id. The script responds to all further acquires. */
async function queuedRequest({ node, request, session }: Context, fields?: Partial<LockFields>) {
  node.withhold("acquire");
  const wait = request("a", fields);
  const acquire = await node.next("acquire");
  acquire.respond(queued);
  await session();
  return { wait, requestId: acquire.value.requestId };
}

/** The longest pause before a retry. */
const retryMsMax = 2_000;

const endsOfWait: readonly {
  readonly cause: string;
  readonly code: LockErrorCode;
  readonly fields?: Partial<LockFields>;
  readonly end?: (wait: Request, context: Context) => Promise<unknown>;
}[] = [
  { cause: "its wait ends", code: "WAIT_TIMEOUT", fields: { waitMs: 4_000 } },
  { cause: "the program gives up", code: "ABORTED", end: (wait) => wait.cancel() },
  { cause: "the client closes", code: "CLOSED", end: (_, { send }) => expect(send({ op: "close" })) },
];

export const requestScripts: readonly Script[] = [
  {
    rule: "R1 each change has its own request id, which its retries keep",
    run: async ({ node, hold }) => {
      respondWith(node, "acquire", [noLeader]);
      respondWith(node, "release", [noLeader]);
      for (const name of ["a", "a"]) await expect((await hold(name)).unlock());
      const ids = [...node.all("acquire"), ...node.all("release")].map(({ value }) => value.requestId);
      assert.deepEqual(
        ids.map((id) => id && ids.indexOf(id)),
        [0, 0, 2, 3, 3, 5],
      );
    },
  },
  {
    rule: "R2 errors that can pass are retried for an acquire and a query, and others are reported",
    run: async ({ node, request, send }) => {
      const calls = { acquire: () => request("a").response, check: () => send({ op: "check", name: "a" }) };
      const reported = [
        [error(status.RESOURCE_EXHAUSTED, "quota"), "QUOTA_EXCEEDED"],
        [unauthenticated, "UNAUTHENTICATED"],
        [forbidden, "FORBIDDEN"],
        [error(status.INVALID_ARGUMENT, "invalid"), "INVALID"],
        [error(status.UNIMPLEMENTED, "unserved"), "UNSUPPORTED"],
        [unexpected, "INTERNAL"],
      ] as const;
      for (const kind of ["acquire", "check"] as const) {
        respondWith(node, kind, [...reported.map(([response]) => response), ...alwaysRetried]);
        for (const [, code] of reported) await expect(calls[kind](), { error: code });
        await expect(calls[kind]());
        const before = node.all(kind).length;
        respondWith(node, kind, [overloaded]);
        const { error: code } = await calls[kind]();
        // A client may retry a query.
        assert.equal(code, kind === "check" && node.all(kind).length > before + 1 ? undefined : "OVERLOADED");
      }
    },
  },
  {
    rule: "R2 a renewal is retried after every error, and a release also after overload and rejected credentials",
    run: async ({ node, hold, renewal }) => {
      const lock = await hold("a");
      node.withhold("hello");
      respondWith(node, "renew", [overloaded, unauthenticated, forbidden, unexpected]);
      await renewal();
      await node.until("the renewal is confirmed", () => node.all("renew").length > 4);
      respondWith(node, "release", [...alwaysRetried, overloaded, unauthenticated]);
      await expect(lock.unlock());
      assert.equal(node.all("release").length, 6);
    },
  },
  {
    rule: "R2 the pause before a retry doubles up to a tenth of the ttl",
    connect: { ttlMs: 3_000 },
    run: async ({ node, hold }) => {
      respondWith(node, "acquire", Array(10).fill(rateLimited));
      await hold("a");
      const spanMs = at(node.all("acquire"), 10).at - at(node.all("acquire"), 0).at;
      const pausesMs = 50 + 100 + 200 + 7 * 300;
      assertPaced(spanMs, pausesMs / 2);
      assertAtMost(spanMs, 2 * pausesMs);
    },
  },
  {
    rule: "R3 a request that is given up is cancelled, through errors and on a new session",
    run: async ({ node, request }) => {
      node.withhold("acquire", "cancel");
      const wait = request("a");
      const acquire = await node.next("acquire");
      void wait.cancel();
      (await node.next("cancel")).respond(overloaded);
      (await node.next("cancel")).stream.end();
      (await node.next("cancel")).respond();
      await expect(wait.response, { error: "ABORTED" });
      for (const { value } of node.all("cancel")) assert.equal(value.requestId, acquire.value.requestId);
    },
  },
  {
    rule: "R4 a request continues under the next lease with a new id, and ignores a grant under the lost one",
    run: async ({ node, hold, request }) => {
      await hold("a");
      node.withhold("acquire");
      const wait = request("b");
      const first = await node.next("acquire");
      first.stream.tell({ kind: EventKind.EVENT_KIND_REVOKED });
      first.respond();
      const second = await node.next("acquire");
      assert.notEqual(second.value.requestId, first.value.requestId);
      second.respond();
      await expect(wait.response, { token: 3 });
      assert.equal(node.table.grants.at(-1)?.holder.leaseId, 2n);
    },
  },
  {
    rule: "R5 a wait without a limit is the longest, and begins again with a new id",
    run: async ({ node, hold }) => {
      respondWith(node, "acquire", [timedOut]);
      await hold("a");
      const [first, second] = node.all("acquire").map(({ value }) => value);
      assert.deepEqual([first?.waitMs, second?.waitMs], [86_400_000n, 86_400_000n]);
      assert.notEqual(first?.requestId, second?.requestId);
    },
  },
  {
    rule: "R6 a wait is cancelled after its margin, and a slow answer of a late session makes it WAIT_TIMEOUT",
    run: async ({ node, request, renewal }) => {
      node.withhold("acquire", "cancel", "renew", "hello");
      await renewal();
      const askedAt = performance.now();
      const { response } = request("a", { waitMs: 1_000 });
      (await node.next("acquire")).respond(queued);
      const cancel = await node.next("cancel");
      assertAtLeast(cancel.at - askedAt, 1_250);
      await assertPending(response, patienceMsMax + 500);
      cancel.respond();
      await expect(response, { error: "WAIT_TIMEOUT" });
    },
  },
  {
    rule: "R6 a slow node grants a free lock after the margin of a short wait",
    run: async ({ node, hold }) => {
      node.delayMs = 1_000;
      await expect((await hold("a", { waitMs: 100 })).state(), { held: true });
      assert.equal(node.all("cancel").length, 0);
    },
  },
  {
    rule: "R6 a wait at a node that has fallen silent ends as an outage",
    connect: { requestTimeoutMs: 2_000 },
    run: async ({ node, request }) => {
      node.withhold("acquire", "cancel", "renew", "hello");
      const { response } = request("a", { waitMs: 1_000 });
      (await node.next("acquire")).respond(queued);
      assert.match(String((await response).error), /UNREACHABLE|NO_QUORUM/);
    },
  },
  {
    rule: "R6 a late queue position and the cancellation share one request timeout",
    connect: { requestTimeoutMs: 4_000 },
    run: async ({ node, request }) => {
      node.withhold("acquire", "cancel");
      const { response } = request("a", { waitMs: 100 });
      const acquire = await node.next("acquire");
      await assertPending(response, 3_500);
      acquire.respond(queued);
      assert.match(String((await response).error), /UNREACHABLE|NO_QUORUM/);
      assertAtMost(performance.now() - acquire.at, 7_000);
    },
  },
  ...(
    [
      ["is denied", denied, "LOCKED"],
      ["exceeds a quota", error(status.RESOURCE_EXHAUSTED, "quota"), "QUOTA_EXCEEDED"],
    ] as const
  ).map(
    ([fails, refusal, code]): Script => ({
      rule: `R7 an acquire that overtakes a release and ${fails} is repeated once after it`,
      run: async (context) => {
        const { node, request } = context;
        const { release } = await unawaitedRelease(context);
        const { response } = request("a", { waitMs: 0 });
        const first = await node.next("acquire");
        first.respond(refusal);
        await assertPending(response);
        assert.equal(node.all("acquire").length, 2);
        release.respond();
        const second = await node.next("acquire");
        assert.notEqual(second.value.requestId, first.value.requestId);
        second.respond(refusal);
        await expect(response, { error: code });
      },
    }),
  ),
  {
    rule: "R7 a timeout is repeated even if it arrives after the response to the release",
    run: async (context) => {
      const { node, request, session } = context;
      const { release } = await unawaitedRelease(context);
      const { response } = request("a", { waitMs: 100_000 });
      const acquire = await node.next("acquire");
      release.respond();
      await session();
      node.resume("acquire");
      acquire.respond(timedOut);
      await expect(response, { token: 2 });
    },
  },
  {
    rule: "R7 a query and a watch wait for a release, whose loss is reported late",
    run: async (context) => {
      const { node, send, watch } = context;
      const { lock, release } = await unawaitedRelease(context);
      const verified = send({ op: "verify", name: "a", token: 1 });
      void watch().next();
      await assertPending(verified);
      assert.deepEqual([node.all("verify").length, node.all("watch").length], [0, 0]);
      release.respond({ $case: "released", value: { how: Ending.ENDING_FORCED } });
      await expect(verified);
      await node.next("watch");
      await expect(lock.lost(), { reason: "forced" });
    },
  },
  {
    rule: "R8 a request that has been queued is retried after overloaded, with its id and with growing pauses",
    connect: { ttlMs: 3_000 },
    run: async (context) => {
      const { node } = context;
      const { wait, requestId } = await queuedRequest(context);
      respondWith(node, "acquire", Array(10).fill(overloaded));
      node.endStreams();
      await expect(wait.response, { token: 1 });
      const repeats = node.all("acquire").slice(1);
      assert.deepEqual(
        repeats.map(({ value }) => value.requestId),
        Array(11).fill(requestId),
      );
      const spanMs = at(repeats, 10).at - at(repeats, 0).at;
      const pausesMs = 50 + 100 + 200 + 7 * 300;
      assertPaced(spanMs, pausesMs / 2);
      assertAtMost(spanMs, 2 * pausesMs);
      assert.equal(node.all("cancel").length, 0);
    },
  },
  {
    rule: "R8 a request that has been queued is also retried under the next lease",
    run: async (context) => {
      const { node } = context;
      const { wait } = await queuedRequest(context);
      respondWith(node, "acquire", [overloaded]);
      node.tell({ kind: EventKind.EVENT_KIND_REVOKED });
      await expect(wait.response, { token: 1 });
      assert.equal(at(node.table.grants, 0).holder.leaseId, 2n);
    },
  },
  ...endsOfWait.map(
    ({ cause, code, fields, end }): Script => ({
      rule: `R8 if ${cause} during the overload, the request is cancelled and fails with ${code}`,
      run: async (context) => {
        const { node } = context;
        const { wait, requestId } = await queuedRequest(context, fields);
        respondWith(node, "acquire", [noLeader, ...Array(100).fill(overloaded)]);
        node.endStreams();
        await node.until("the client retries after overloaded", () => node.all("acquire").length > 3);
        await end?.(wait, context);
        await expect(wait.response, { error: code });
        const cancel = await node.next("cancel");
        assert.equal(cancel.value.requestId, requestId);
        await linger(retryMsMax);
        assert.ok(at(node.all("acquire").reverse(), 0).at <= cancel.at, "the client retries a cancelled request");
      },
    }),
  ),
  {
    rule: "R8 overloaded fails a request that has never been queued, and another limit fails one that has",
    run: async (context) => {
      const { node, request } = context;
      const { wait, requestId } = await queuedRequest(context);
      const neverQueued = request("b");
      await node.next("acquire");
      const diskFull = error(status.RESOURCE_EXHAUSTED, "disk-full");
      node.on("acquire", ({ value, respond }) => respond(value.requestId === requestId ? diskFull : overloaded));
      node.endStreams();
      for (const { response } of [neverQueued, wait]) await expect(response, { error: "OVERLOADED" });
      assert.equal(node.all("acquire").length, 4);
    },
  },
];
