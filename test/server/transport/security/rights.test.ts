// Rules that hold for all operations and all rights. test/cluster/access/access.long.test.ts has a table of them.

import { Socket } from "node:net";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { millis } from "../../../../src/actors/core/scalars.ts";
import type { Operation, WatchOptions } from "../../../../src/actors/formats/operations.ts";
import { isWithin } from "../../../../src/actors/formats/principals.ts";
import { run } from "../../../../src/transport/api/requests/request.ts";
import { isFailure } from "../../../../src/transport/api/status-codes.ts";
import { type Identity, identityOf, rights } from "../../../../src/transport/security/access-file.ts";
import { isMissing, locksOf, permit, permitWatch } from "../../../../src/transport/security/rights.ts";
import { fc } from "../../../support/fast-check.ts";
import { operationsOfEachKind } from "../../host/codec/arbitraries.ts";
import { openContext } from "../api/v1/context.ts";

const test = suite("transport/security: permits");

/** Names and prefixes with few different characters, so that a prefix often fits. */
const name = fc.string({ unit: fc.constantFrom("a", "b"), maxLength: 3 });
const prefixes = fc.array(name, { maxLength: 3 });
const givenRights = fc.record({ see: prefixes, hold: prefixes, manage: prefixes });

/** The operation, with locks of such names. */
function renamed(operation: Operation, lock: string): Operation {
  if ("demands" in operation) return { ...operation, demands: operation.demands.map((each) => ({ ...each, lock })) };
  // Without a directory, the node at the address is asked first, and the gateway receives the operation later.
  if (operation.type === "addMember") return { ...operation, directory: lock };
  if (operation.type === "list") return { ...operation, prefix: lock };
  return "lock" in operation ? ({ ...operation, lock } as Operation) : operation;
}
const operation = fc
  .tuple(fc.oneof(...operationsOfEachKind), name)
  .map(([generated, lock]) => renamed(generated, lock));

/** Sends an operation as the native interface does. Returns what the gateway receives, or null if it is refused. */
function sent(identity: Identity, requested: Operation): Operation | null {
  const { context, messages } = openContext();
  const caller = { socket: new Socket(), authorization: undefined, identity, problem: null, until: 0 };
  const method = {
    name: "any",
    codec: { decode: () => ({}) },
    toOperation: () => requested,
    requestId: () => null,
    wait: () => millis(0),
    fromResult: () => ({}),
  } as unknown as Parameters<typeof run>[1];
  const refusals: object[] = [];
  run(context, method, { input: {}, size: 0, caller, left: 1_000 }, (result) => {
    refusals.push(result as object);
  });
  assert.is(messages.length + refusals.length, 1);
  for (const refusal of refusals) assert.ok(isFailure(refusal) && refusal.reason === "forbidden");
  const [message] = messages;
  return message?.type === "request" ? message.operation : null;
}

/** The right that a change needs at least. */
const needsManagement = (each: Operation): boolean =>
  ["forceRelease", "addMember", "removeMember", "transferLeader"].includes(each.type) ||
  (each.type === "askYield" && each.force);

test("the gateway receives no operation on a lock for which the client has no right", async () => {
  await fc.assert(
    fc.property(operation, givenRights, (requested, given) => {
      const identity = identityOf("anna", given);
      const received = sent(identity, requested);
      if (received === null) return;
      const may = needsManagement(received)
        ? identity.may.manage
        : "by" in received
          ? identity.may.hold
          : identity.may.see;
      if (
        received.type === "list" ||
        received.type === "waits" ||
        (received.type === "history" && received.lock === "")
      ) {
        for (const prefix of received.visible ?? [""]) assert.ok(isWithin(prefix, identity.may.see));
      } else for (const lock of locksOf(received)) assert.ok(isWithin(lock, may), `${received.type} ${lock}`);
      if (received.type === "addMember" || received.type === "removeMember") assert.ok(isWithin("", may));
      if (!("by" in received)) return;
      // Only these can affect what belongs to others.
      const manages = ["endLease", "endUnusedLease", "cancel", "askYield"].includes(received.type)
        ? identity.may.manage
        : [];
      const named = requested.type === "cancel" && !requested.onlyWaiting && { plainId: requested.request };
      // The node gives a wait a random id, so that it can cancel the request.
      const waits = requested.type === "acquireAll" && requested.wait > 0 && "lease" in requested.under;
      const chosen = waits && { plainId: String(received.by?.plainId) };
      assert.equal(received.by, { ...identity.principal, manages, ...named, ...chosen });
    }),
    { numRuns: 2_000 },
  );
});

const watch: fc.Arbitrary<WatchOptions> = fc
  .oneof(fc.record({ lock: name }), fc.record({ prefix: name }))
  .map((what) => ({ what, after: null }));

/** Whether a permitted list or watch shows a lock. */
const shows = (permitted: object, lock: string): boolean =>
  !isMissing(permitted) && isWithin(lock, (permitted as { readonly visible?: readonly string[] }).visible);

test("fewer rights never allow more", async () => {
  const more = fc.tuple(givenRights, fc.constantFrom(...rights), name);
  await fc.assert(
    fc.property(operation, watch, more, name, (requested, options, [given, right, prefix], lock) => {
      const [fewer, all] = [
        identityOf("anna", given),
        identityOf("anna", { ...given, [right]: [...given[right], prefix] }),
      ];
      for (const [narrow, wide] of [
        [permit(fewer, requested), permit(all, requested)],
        [permitWatch(fewer, options), permitWatch(all, options)],
      ] as const) {
        assert.ok(isMissing(narrow) || !isMissing(wide));
        if (shows(narrow, lock)) assert.ok(shows(wide, lock));
      }
    }),
    { numRuns: 2_000 },
  );
});

test.run();
