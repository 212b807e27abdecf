// Releases with a result, and those that the program does not wait for. The proxy holds each of the latter back, so a
// client that waited would hang.

import assert from "node:assert/strict";
import { at } from "../../../support/nodes/cluster.ts";
import { passes } from "../../../support/nodes/tcp-proxy.ts";
import { until } from "../../../support/patience.ts";
import { assertNewer, brief, expect, type Scenario } from "../scenario.ts";

export const releaseScenarios: readonly Scenario[] = [
  {
    rule: "the history has the result of a block for its first lock, without the message of its error",
    run: async ({ name, hold, send, cluster }) => {
      const further = `0-${name}`;
      await expect((await hold({ recordResult: true, names: [name, further] })).unlock());
      await expect(send({ op: "unlock", lock: (await hold({ recordResult: true })).id, throws: true }));
      await expect((await hold()).unlock());
      const resultsOf = async (lock: string, count: number) => {
        let holds: { how?: string; returned?: boolean; error_type?: string }[] = [];
        await until("the history has the end of each hold", async () => {
          const text = await (await fetch(`${at(cluster.sites, 0).http}/v1/history?lock=${lock}`)).text();
          assert.doesNotMatch(text, /secret/);
          holds = JSON.parse(text).records.map((record: { hold: unknown }) => record.hold);
          return holds.filter(({ how }) => /released/i.test(how ?? "")).length === count;
        });
        return holds.map((each) => each.error_type?.replace(/.*(?=JobFailed$)/, "") ?? each.returned ?? "none");
      };
      assert.deepEqual(await resultsOf(name, 3), ["none", "JobFailed", true]);
      assert.deepEqual(await resultsOf(further, 1), ["none"]);
    },
  },
  {
    rule: "the next requests of a client come after its unawaited release",
    run: async ({ name, hold, request, send, proxy }) => {
      const lock = await hold({ waitForRelease: false });
      const token = await lock.token();
      proxy.treat("there", { type: "hold" });
      await expect(lock.unlock());
      const verified = send({ op: "verify", name, token });
      const next = request({ waitMs: 0 });
      await send({ op: "disconnections" });
      proxy.treat("there", passes);
      await expect(verified, { current: false });
      assertNewer(await next.token(), token);
    },
  },
  {
    rule: "closing waits for an unawaited release",
    run: async ({ name, hold, send, proxy, other }) => {
      // The end of the lease would start the delay.
      const lock = await hold({ waitForRelease: false, lockDelayMs: 60_000 });
      proxy.treat("there", { type: "hold" });
      await expect(lock.unlock());
      const closed = send({ op: "close" });
      assert.equal((await other.check(name)).holders.length, 1);
      proxy.treat("there", passes);
      await expect(closed);
      const { holders, delays } = await other.check(name);
      assert.deepEqual({ holders, delays }, { holders: [], delays: [] });
    },
  },
  {
    rule: "a loss that an unawaited release reveals is still signalled",
    run: async ({ name, hold, proxy, other }) => {
      const lock = await hold({ waitForRelease: false });
      proxy.treat("back", { type: "hold" });
      await other.forceRelease(name, { reason: "test" });
      await expect(lock.unlock());
      proxy.treat("back", passes);
      await expect(lock.lost(), { reason: "forced" });
    },
  },
  {
    rule: "an expiry before an unawaited release has arrived is still signalled",
    connect: brief,
    run: async ({ hold, proxy }) => {
      const lock = await hold({ waitForRelease: false });
      proxy.treat("there", { type: "hold" });
      await expect(lock.unlock());
      assert.match((await lock.lost()).reason ?? "", /^(unreachable|expired)$/);
    },
  },
];
