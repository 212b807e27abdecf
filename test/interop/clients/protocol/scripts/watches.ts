// The rules of watches: W1 and W2.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { EventKind } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { error, noLeader, overloaded, page } from "../../../../support/scripted-node/table.ts";
import { expect } from "../../scenario.ts";
import type { Script } from "../script.ts";

const granted = (token: bigint) => ({ kind: EventKind.EVENT_KIND_GRANTED, token });

const quota = error(status.RESOURCE_EXHAUSTED, "quota");

export const watchScripts: readonly Script[] = [
  {
    rule: "W1 a watch resumes after its last page, on a new session and after an error that is retried",
    run: async ({ node, watch, session }) => {
      node.withhold("watch");
      const reader = watch();
      const event = reader.next();
      let revision = 0n;
      for (const failure of [null, noLeader, error(status.RESOURCE_EXHAUSTED, "unread")]) {
        const { value, respond, stream } = await node.next("watch");
        assert.equal(value.afterRevision, revision);
        revision += 20n;
        respond(page(revision));
        await session();
        if (failure === null) stream.end();
        else respond(failure);
      }
      const { value, respond } = await node.next("watch");
      assert.equal(value.afterRevision, revision);
      respond(page(revision + 1n, granted(5n)));
      assert.equal((await event).event?.token, 5);
      respond(error(status.OUT_OF_RANGE, "revision-gone"));
      await expect(reader.next(), { error: "REVISION_GONE" });
    },
  },
  {
    rule: "W1 the program gets no event twice if a stream ends inside a revision",
    run: async ({ node, watch, session }) => {
      node.withhold("watch");
      const reader = watch();
      const event = reader.next();
      const first = await node.next("watch");
      first.respond(page(20n));
      first.respond(page(20n, { ...granted(1n), revision: 21n }));
      (await session()).end();
      const second = await node.next("watch");
      assert.equal(second.value.afterRevision, 20n);
      second.respond(page(21n, granted(1n), granted(2n)));
      assert.deepEqual([(await event).event?.token, (await reader.event()).token], [1, 2]);
    },
  },
  {
    rule: "W3 a watch that has begun outlasts a limit at which its former stream counts, but not a lasting one",
    connect: { ttlMs: 6_000 },
    run: async ({ node, watch, session }) => {
      node.withhold("watch");
      const reader = watch();
      const event = reader.next();
      (await node.next("watch")).respond(page(20n));
      (await session()).end();
      for (const refusal of [quota, overloaded]) (await node.next("watch")).respond(refusal);
      const { respond } = await node.next("watch");
      respond(page(21n, granted(1n)));
      assert.equal((await event).event?.token, 1);
      node.on("watch", (call) => call.respond(quota));
      respond(quota);
      await expect(reader.next(), { error: "QUOTA_EXCEEDED" });
    },
  },
  {
    rule: "W3 a new watch reports a quota without a retry",
    run: async ({ node, watch }) => {
      node.on("watch", ({ respond }) => respond(quota));
      await expect(watch().next(), { error: "QUOTA_EXCEEDED" });
      assert.equal(node.all("watch").length, 1);
    },
  },
  {
    rule: "W2 a watch that is not read delays no call, is forgotten, and resumes without a gap",
    limitMs: 150_000,
    run: async ({ node, watch, session }) => {
      const eventsPerPage = 16;
      const pageAt = (revision: bigint) => page(revision, ...Array(eventsPerPage).fill(granted(revision)));
      node.withhold("watch");
      const reader = watch();
      const event = reader.next();
      const first = await node.next("watch");
      let sent = 1n;
      first.respond(page(sent));
      while (!node.all("forget").some(({ value }) => value === first.id)) {
        assert.ok(sent < 5_000n, "the client stores pages without a limit");
        for (let pages = 0; pages < 16; pages++) first.respond(pageAt(++sent));
        await session();
      }
      let last = Number.POSITIVE_INFINITY;
      node.on("watch", ({ value, respond }) => {
        last = Number(value.afterRevision) + 1;
        respond(pageAt(value.afterRevision + 1n));
      });
      await expect(event);
      for (let read = 1, token = 2; token < last; read++) {
        ({ token } = await reader.event());
        assert.equal(token, 2 + Math.floor(read / eventsPerPage));
      }
    },
  },
];
