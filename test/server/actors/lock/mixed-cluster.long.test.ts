// Nodes of this build and of a release apply the same log, and a node whose digest differs stops. So every entry
// must have the same effect on both, above all the writes of the older interfaces, which only this build translates.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { Command, Entry } from "../../../../src/actors/core/messages.ts";
import { instant } from "../../../../src/actors/core/scalars.ts";
import type { Outcome } from "../../../../src/actors/formats/operations.ts";
import type { Principal } from "../../../../src/actors/formats/principals.ts";
import * as apply from "../../../../src/actors/lock/rules/apply.ts";
import * as applyContext from "../../../../src/actors/lock/rules/apply-context.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import * as tables from "../../../../src/actors/lock/table/table.ts";
import { buildRelease, isSince, type Release, testedReleases } from "../../../../tools/releases.ts";
import { fc } from "../../../support/fast-check.ts";
import {
  acquire,
  acquireUnder,
  keepForSeconds,
  nextEntry,
  openLease,
  release,
  replica,
  writeCommand,
} from "./build.ts";
import { ownerOf } from "./queue-build.ts";
import { entryOf, type Step, steps } from "./random-build.ts";

const test = suite("actors/lock: a mixed cluster");

const current = { ...apply, ...applyContext, ...tables };

/** Where each release has the modules of `current`. */
const modules: Readonly<Record<(typeof testedReleases)[number], readonly string[]>> = {
  "9e4d005c": ["apply", "apply-context", "table"],
  a8c864a7: ["rules/apply", "rules/apply-context", "table/table"],
  cfb76f88: ["rules/apply", "rules/apply-context", "table/table"],
  "05462bb5": ["rules/apply", "rules/apply-context", "table/table"],
  c571f2e0: ["rules/apply", "rules/apply-context", "table/table"],
  "3bb8e2fe": ["rules/apply", "rules/apply-context", "table/table"],
  "3c98feea": ["rules/apply", "rules/apply-context", "table/table"],
  "76fdc414": ["rules/apply", "rules/apply-context", "table/table"],
  ba032a23: ["rules/apply", "rules/apply-context", "table/table"],
  f0a5b2e2: ["rules/apply", "rules/apply-context", "table/table"],
  "68170fae": ["rules/apply", "rules/apply-context", "table/table"],
  "0d2dee09": ["rules/apply", "rules/apply-context", "table/table"],
  "70d25347": ["rules/apply", "rules/apply-context", "table/table"],
  "63f6fafe": ["rules/apply", "rules/apply-context", "table/table"],
};

async function rulesOf(name: keyof typeof modules): Promise<typeof current> {
  const folder = join(await buildRelease(name), "dist/src/actors/lock");
  const load = (module: string) => import(pathToFileURL(join(folder, `${module}.js`)).href);
  return Object.assign({}, ...(await Promise.all(modules[name].map(load))));
}

function effectOf(build: typeof current, table: tables.Table, entry: Entry) {
  const context = build.newApplyContext(table, instant(0));
  const { outcome } = build.begin(context, entry, instant(0));
  build.proceed(context, entry, { stepsLeft: Number.POSITIVE_INFINITY });
  const { events, changes, results } = context;
  return { outcome, events, changes, results, digest: build.stateDigest(table) };
}

const principals: readonly (Principal | undefined)[] = [
  ...Array.from({ length: 4 }, () => undefined),
  { name: "anna", manages: [], quotas: {} },
  { name: "anna", manages: [], quotas: { locks: 1 } },
  { name: "bert", manages: [""], quotas: {} },
];

/** A write of an older interface. Its lease, token and owner are often, but not always, those of a recent grant. */
function olderWrite(state: LockState, { one, other, mistake, demands }: Step): Command {
  const { table } = state;
  const lock = demands[0]?.lock ?? "";
  const grant = mistake < 12 ? table.locks.get(lock) : undefined;
  const lease = grant?.lease ?? other % (table.leaseId + 2);
  const token = grant?.token ?? Math.max(0, table.fencingToken - (other % 4));
  const owner = (mistake % 5 === 0 ? undefined : table.leases.get(lease as never)?.owner) ?? ownerOf(1 + (other % 4));
  const writes = [
    acquire(lock, owner),
    acquireUnder(lease, lock, owner),
    acquireUnder(lease, lock, owner),
    ...[{ lease }, { token, owner }, { token, owner }, { token, lease }, { owner }].map((named) =>
      release(lock, named),
    ),
  ];
  // One in four is a retry of an earlier request.
  const as = `request-${table.index + 1 - (other % 4 === 0 ? mistake : 0)}`;
  return writeCommand(state, writes[one % writes.length] as (typeof writes)[number], { as });
}

/** A release answers a retry with the ttl of the first response. Replicas neither store nor compare that answer. */
function corrected(outcome: Outcome | null, { leases }: tables.Table): Outcome | null {
  if (outcome === null || !("ttl" in outcome)) return outcome;
  const lease = leases.get(outcome.lease);
  return lease === undefined ? { type: "leaseEnded", lease: outcome.lease } : { ...outcome, ttl: lease.ttl };
}

async function compareWith(released: typeof current, name: Release): Promise<void> {
  const [canSetTtl, hasLevel6] = [isSince("cfb76f88", name), isSince("c571f2e0", name)];
  const hasResults = isSince("3bb8e2fe", name);
  const seen = new Set<string>();
  await fc.assert(
    fc.property(steps(60, false, hasLevel6), steps(), (history, older) => {
      const state = replica(keepForSeconds(3));
      const ofRelease = released.emptyTable(state.table.retention, 1);
      const compare = (given: Command, by: Principal | undefined): void => {
        const command = given.type === "write" && by ? { ...given, write: { ...given.write, by } } : given;
        const entry = nextEntry(state, command);
        const effect = effectOf(current, state.table, entry);
        const expected = effectOf(released, ofRelease, entry);
        assert.equal(effect, canSetTtl ? { ...expected, outcome: corrected(expected.outcome, ofRelease) } : expected);
        if (command.type === "write") seen.add(`${command.write.type} ${effect.outcome?.type}`);
        if (effect.outcome !== null && "hasResult" in effect.outcome) seen.add("a result");
      };
      for (const lease of [1, 2, 3, 4]) compare(writeCommand(state, openLease(ownerOf(lease))), principals[lease + 1]);
      for (const [index, step] of [...history, ...older].entries()) {
        // The gateway rejects an operation while a node of a lower level is a member.
        // It also removes a result.
        const plain = step.act === "releaseWithResult" && !hasResults ? ({ ...step, act: "release" } as const) : step;
        if ((hasLevel6 || step.act !== "endUnused") && (canSetTtl || step.act !== "setTtl"))
          compare(entryOf(state, plain), principals[step.other % principals.length]);
        const next = older[index % older.length] as Step;
        compare(olderWrite(state, next), principals[(next.one + index) % principals.length]);
      }
    }),
    { numRuns: 150 },
  );
  assert.is(seen.has("a result"), hasResults);
  const outcomes = {
    acquire: ["granted", "held", "busy", "quota", "grantEnded", "leaseUnknown", "leaseEnded", "leaseOfAnother"],
    release: ["released", "notHeld", "grantExpired", "staleToken", "heldByAnotherLease", "heldByAnotherOwner"],
    ...(hasLevel6 && {
      detach: ["granted"],
      releaseTicket: ["released", "ticketSpent"],
      endUnusedLease: ["leaseClosed", "leaseInUse"],
    }),
  };
  for (const [write, types] of Object.entries(outcomes)) {
    for (const type of types) assert.ok(seen.has(`${write} ${type}`), `no ${write} had the outcome ${type}`);
  }
}

for (const name of testedReleases) {
  const released = await rulesOf(name);
  test(`an entry has the same outcome, events, changes of leases and digest as in ${name}`, () =>
    compareWith(released, name));
}

test.run();
