// What a client without credentials or rights is told, what is audited, and what it does not get to see.

import * as assert from "uvu/assert";
import {
  authorize,
  authorizeWatch,
  backupRefusal,
  nodeCallRefusal,
} from "../../../../src/transport/api/authorization.ts";
import { type Failure, isFailure } from "../../../../src/transport/api/status-codes.ts";
import { beginWatch } from "../../../../src/transport/api/v1/watch.ts";
import type { Caller } from "../../../../src/transport/security/access.ts";
import { identityOf } from "../../../../src/transport/security/access-file.ts";
import type { Audit } from "../../../../src/transport/security/audit.ts";
import { redact, redactEvent } from "../../../../src/transport/security/rights.ts";
import { suite } from "../../../support/suite.ts";
import { anyone, audit as silent } from "../security/callers.ts";
import { edge, event, openContext } from "./v1/context.ts";

const test = suite("transport/api/authorization");

const manager = identityOf("manager", { see: ["own/"], hold: [], manage: ["own/"] });
const callers = {
  operator: { ...anyone(), identity: identityOf("operator", { see: [""], hold: [], manage: [""] }) },
  manager: { ...anyone(), identity: manager },
  stranger: { ...anyone(), problem: "unknown token" },
  undecided: { ...anyone(), problem: "the issuer does not respond", isUndecided: true },
} satisfies Record<string, Caller>;

const options = { what: { lock: "other" }, after: null };
const calls = {
  check: (audit, caller) => authorize(audit, caller, { type: "check", lock: "other" }, null),
  watch: (audit, caller) => authorizeWatch(audit, caller, options),
  backup: backupRefusal,
  setting: (audit, caller) => nodeCallRefusal(audit, caller, "setLogLevel", {}),
} satisfies Record<string, (audit: Audit, caller: Caller) => object | null>;

function recordingAudit(): { readonly audit: Audit; readonly outcomes: string[] } {
  const outcomes: string[] = [];
  return { audit: { ...silent, call: (_caller, _name, { outcome }) => void outcomes.push(outcome) }, outcomes };
}

for (const [caller, call, reason, audited] of [
  ["stranger", "check", "unauthenticated", ["unauthenticated"]],
  ["stranger", "watch", "unauthenticated", ["unauthenticated"]],
  ["stranger", "setting", "unauthenticated", ["unauthenticated"]],
  ["undecided", "check", "keysUnavailable", ["unauthenticated"]],
  ["manager", "watch", "forbidden", ["forbidden"]],
  ["manager", "backup", "forbidden", ["forbidden"]],
  ["manager", "setting", "forbidden", ["forbidden"]],
  ["operator", "watch", "allowed", []],
  ["operator", "backup", "allowed", ["begun"]],
  ["operator", "setting", "allowed", ["done"]],
] as const) {
  test(`${caller}, ${call}: ${reason}`, () => {
    const { audit, outcomes } = recordingAudit();
    const result = calls[call](audit, callers[caller]);
    assert.equal([(result as Failure | null)?.reason ?? "allowed", outcomes], [reason, audited]);
  });
}

test("a watch fails with the reason for its refusal, which is audited unless the node is stopping", () => {
  const { audit, outcomes } = recordingAudit();
  const context = { ...openContext().context, audit };
  const reasons: string[] = [];
  const begin = (caller: Caller) =>
    beginWatch(
      context,
      { options, caller, isOwn: false },
      (page) => void (isFailure(page) && reasons.push(page.reason)),
    );
  begin(callers.manager);
  context.calls.result(begin(callers.operator) as number, { type: "quota", quota: "watches", limit: 1 });
  context.calls.result(begin(callers.operator) as number, { type: "rateLimited", limit: 1 });
  context.calls.close();
  begin(callers.operator);
  assert.equal(reasons, ["forbidden", "quota", "rateLimited", "stopping"]);
  assert.equal(outcomes, ["forbidden", "quota", "rateLimited"]);
});

test("a deadlock and a refusal name only locks and owners that the principal may see", () => {
  const cycle = [{ ...edge, lock: "own/a" }, edge];
  const party = (lease: number) => ({ lease, context: "", owner: "(hidden)" });
  const shown = [cycle[0], { waiter: party(7), lock: "(hidden)", blocker: party(8), isHolder: true }];
  assert.equal(redact(manager, { type: "deadlock", cycle }), { type: "deadlock", cycle: shown });
  const found = event(1, { lock: "own/a", cycle });
  assert.equal(redactEvent(manager, found), { ...found, cycle: shown });
  const list = { type: "deadlockList", events: [found] } as const;
  assert.equal(redact(manager, list), { ...list, events: [{ ...found, cycle: shown }] });
  assert.equal(redact(manager, { type: "forbidden", lock: "other" }), { type: "forbidden", lock: "(hidden)" });
  assert.equal(redact(manager, { type: "forbidden", lock: "own/a" }), { type: "forbidden", lock: "own/a" });
});

test.run();
