// Tries every field of `AcquireRequest` in a re-entry, a detach and a take-over. Each of these handles a request in its
// own code, so a new option is easily forgotten there. A field without a row fails.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import type { AcquireRequest } from "../../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { Mode } from "../../../../../src/transport/generated/lockmgr/v1/types.ts";
import { at } from "../../../../support/nodes/cluster.ts";
import { root } from "../../../../support/run.ts";
import { assertSafe } from "../../../../support/stalls.ts";
import type { LockFields } from "../../driver.ts";
import { expect } from "../../scenario.ts";
import type { Context, Script } from "../script.ts";

function fieldsOf(message: string): string[] {
  const { file } = fromBinary(FileDescriptorSetSchema, readFileSync(join(root, "proto/services.binpb")));
  const types = file.filter((each) => each.package === "lockmgr.v1").flatMap(({ messageType }) => messageType);
  return (types.find(({ name }) => name === message) ?? assert.fail(message)).field.map(({ name }) => name);
}

/** `sent`: the message has the field. `ignored`: the request succeeds without it. */
type Fate = "sent" | "ignored" | "INVALID";

interface Row {
  /** The options that set the field. Without them, the client sets it by itself. */
  readonly options?: Partial<LockFields>;
  /** Whether a message has the right value. `outer` is the request for the lock that it is within. */
  readonly has: (message: Partial<AcquireRequest>, outer: AcquireRequest) => boolean;
  /** With `sent`, the request does not enter. */
  readonly entry: Fate;
  readonly detach: Fate;
  readonly takeOver: Fate;
}

const always = { entry: "ignored", detach: "sent", takeOver: "sent" } as const;
const ofGrant = { entry: "INVALID", detach: "INVALID", takeOver: "sent" } as const;
const ofWait = { entry: "ignored", detach: "sent", takeOver: "ignored" } as const;

const rows: Readonly<Record<string, Row>> = {
  demands: {
    options: { limit: 5, permits: 2 },
    has: ({ demands: [first] = [] }) => first?.mode === Mode.MODE_SEMAPHORE && first.limit === 5 && first.permits === 2,
    ...always,
    entry: "sent",
  },
  owner: { has: ({ owner }, outer) => owner === outer.owner, ...always },
  lease_id: { has: ({ under }) => under?.$case === "leaseId" && under.value === 1n, ...always },
  // Nobody would renew an implicit lease.
  ttl_ms: { has: ({ under }) => under?.$case === "ttlMs", entry: "ignored", detach: "ignored", takeOver: "ignored" },
  wait_ms: { options: { waitMs: 600_000 }, has: ({ waitMs = 0n }) => waitMs > 0 && waitMs <= 600_000, ...ofWait },
  priority: { options: { priority: 3 }, has: ({ priority }) => priority === 3, ...ofWait },
  lock_delay_ms: { options: { lockDelayMs: 1_000 }, has: ({ lockDelayMs }) => lockDelayMs === 1_000n, ...ofGrant },
  metadata: { options: { metadata: "m" }, has: ({ metadata }) => metadata === "m", ...ofGrant, detach: "sent" },
  // A client may give a request for the enclosing lock the task of that lock, so the others ask for another.
  context: { has: ({ context }, outer) => Boolean(context) && context !== outer.context, ...always },
  request_id: { has: ({ requestId }, outer) => Boolean(requestId) && requestId !== outer.requestId, ...always },
  hold_at_least_ms: { options: { holdAtLeastMs: 2_000 }, has: (sent) => sent.holdAtLeastMs === 2_000n, ...ofGrant },
  // Only a campaign sets it, which has no hand-over.
  election: { has: ({ election }) => election === true, entry: "ignored", detach: "ignored", takeOver: "ignored" },
  within: { has: ({ within }, outer) => within?.parties[0]?.context === outer.context, ...ofWait },
};

type Use = "entry" | "detach" | "takeOver";

/** Makes one request within a held lock. Only an entry asks for that lock. */
async function fateIn(use: Use, { options, has }: Row, context: Context): Promise<string> {
  const { node, hold, request, detach } = context;
  const outer = await hold("a");
  const first = at(node.values("acquire").reverse(), 0);
  const messages = () => (use === "takeOver" ? node.values("takeOver") : node.values("acquire"));
  const before = messages().length;
  const fields = { ...options, within: outer.id, ...(use === "takeOver" && { ticket: "t" }) };
  const lock = use === "detach" ? undefined : request(use === "entry" ? "a" : "b", fields);
  const { error, token } = await (lock ?? detach("b", fields)).response;
  const [message, ...more] = messages().slice(before);
  const isEntry = token === (await outer.token());
  assertSafe(token === undefined || isEntry === (message === undefined), "only an entry has the outer token");
  if (token !== undefined && lock !== undefined) await expect(lock.unlock());
  await expect(outer.unlock());
  assert.deepEqual(more, []);
  if (message === undefined) return error ?? (use === "entry" ? "ignored" : "not requested");
  if (error !== undefined) return `${error} after the request`;
  return has(message, first) ? "sent" : use === "entry" ? "requested without it" : "ignored";
}

export const fieldScripts: readonly Script[] = [
  {
    rule: "N4 each field of AcquireRequest has its effect in a re-entry, a detach and a take-over",
    run: async (context) => {
      assert.deepEqual(Object.keys(rows).sort(), fieldsOf("AcquireRequest").sort());
      const takenOver = Object.keys(rows).filter((name) => rows[name]?.takeOver === "sent");
      assert.deepEqual([...takenOver, "ttl_ms", "ticket"].sort(), fieldsOf("TakeOverRequest").sort());
      const wrong: string[] = [];
      for (const [name, row] of Object.entries(rows)) {
        for (const use of ["entry", "detach", "takeOver"] as const) {
          const fate = await fateIn(use, row, context);
          if (fate !== row[use]) wrong.push(`${name} in ${use}: ${fate} instead of ${row[use]}`);
        }
      }
      assert.deepEqual(wrong, []);
    },
  },
];
