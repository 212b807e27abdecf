// The error codes of calls that do not acquire locks, and messages that cross on the way.

import { status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import type { LockOptions } from "../../src/client/api/options.ts";
import { acquire } from "../../src/client/locks/acquire.ts";
import { HeldLocks } from "../../src/client/locks/held-locks.ts";
import type { CallMessage } from "../../src/client/threads/worker.ts";
import { rejection } from "../support/promises.ts";
import { error } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("queries");

test("revoking a lease that has ended fails with NOT_FOUND, and waitGraph limits its size", () =>
  withClient(async (client, node) => {
    node.on("revokeLease", ({ respond }) => respond(error(status.FAILED_PRECONDITION, "lease-ended")));
    node.on("getWaitGraph", ({ respond }) => respond({ $case: "waitGraph", value: { waits: [], complete: true } }));
    assert.is(codeOf(await rejection(client.revokeLease(7))), "NOT_FOUND");
    await client.waitGraph({ limit: Number.POSITIVE_INFINITY });
    assert.equal(node.values("getWaitGraph"), [{ limit: 10_000, locks: [], pageToken: undefined }]);
    node.resume("revokeLease");
  }));

test("without a response a read fails with NO_QUORUM and a change with UNKNOWN_OUTCOME", () =>
  withClient(
    async (client, node) => {
      node.withhold("check", "proclaim");
      assert.is(codeOf(await rejection(client.check("a"))), "NO_QUORUM");
      await using lock = await client.acquire("a");
      assert.is(codeOf(await rejection(lock.proclaim("text"))), "UNKNOWN_OUTCOME");
    },
    { ...patient, requestTimeoutMs: 1_000 },
  ));

/** An acquire whose messages come from the test: all in one event-loop step, as those of a batch do. */
function scriptedAcquire(options: LockOptions) {
  let onMessage: (message: CallMessage) => void = () => undefined;
  const link = {
    newCall: (listener: typeof onMessage) => {
      onMessage = listener;
      return 1;
    },
    endCall: () => undefined,
    drain: () => undefined,
    post: () => undefined,
  };
  const closed = new AbortController();
  const parts = {
    link: link as never,
    heldLocks: new HeldLocks(),
    log: () => undefined,
    warn: () => undefined,
    closed,
  };
  const again = () => acquire(parts, { spec: { demands: [] } } as never, options);
  return { closed, again, pending: again(), receive: (message: CallMessage) => onMessage(message) };
}

test("a grant that arrives after the client was closed rejects with CLOSED", async () => {
  const { closed, again, pending, receive } = scriptedAcquire({});
  closed.abort();
  receive({ type: "granted", call: 1, token: 1, lease: undefined as never });
  assert.is(codeOf(await rejection(pending)), "CLOSED");
  assert.is(codeOf(await rejection(again())), "CLOSED", "a closed client sends no request");
});

test("an abort that crosses its grant ends the call, even if the service does not respond any more", async () => {
  const aborting = new AbortController();
  const { pending, receive } = scriptedAcquire({ signal: aborting.signal });
  aborting.abort();
  receive({
    type: "granted",
    call: 1,
    token: 1,
    lease: { key: 1, id: 1, deadline: 2 ** 50, atRiskMs: 0, expectedLoss: "expired" },
  });
  assert.is(codeOf(await rejection(pending)), "ABORTED");
});

test("a listener that throws does not affect the other messages of its batch", async () => {
  const thrown = new Promise<unknown>((resolve) => process.once("uncaughtException", resolve));
  const exception = new Error("the listener's own");
  const onQueued = () => {
    throw exception;
  };
  const { pending, receive } = scriptedAcquire({ onQueued });
  const failing = rejection(pending);
  receive({ type: "queued", call: 1, queued: { position: 1, lock: "a", owner: null } });
  receive({ type: "failed", call: 1, error: { code: "NO_QUORUM", message: "over" } });
  assert.is(codeOf(await failing), "NO_QUORUM");
  assert.is(await thrown, exception);
});

test("a request that has lost its position calls onPositionLost, and goes on waiting", async () => {
  let losses = 0;
  const { pending, receive } = scriptedAcquire({ onPositionLost: () => void losses++ });
  receive({ type: "positionLost", call: 1 });
  receive({ type: "failed", call: 1, error: { code: "NO_QUORUM", message: "over" } });
  assert.equal([codeOf(await rejection(pending)), losses], ["NO_QUORUM", 1]);
});

test("only the requests of elect are marked as an election", () =>
  withClient(async (client, node) => {
    await client.elect("a", { value: "me" });
    await client.acquire("b");
    assert.equal(
      node.values("acquire").map(({ election }) => election),
      [true, undefined],
    );
  }));

test.run();
