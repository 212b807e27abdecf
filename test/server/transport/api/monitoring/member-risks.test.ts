// The risks of members, from what the actors report.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { instant } from "../../../../../src/actors/core/scalars.ts";
import { memberRisks, newCriticalMembers } from "../../../../../src/transport/api/monitoring/member-risks.ts";
import { settingsOf } from "../../../config/builders.ts";

const test = suite("transport/api/monitoring: member risks");

test("a member's setting is known from its handshake or is this node's own, and a risk ends at once", () => {
  const node = {
    raft: { members: ["a", "b", "c", "d"], membersThatMayFound: ["b"], membersThatNeverFound: ["c"] },
    region: { criticalVoters: ["a", "b"] },
    clients: { criticalMembers: ["b", "c"] },
  };
  assert.equal(Object.fromEntries(memberRisks(node, settingsOf(["--node-id=a", "--create-cluster=false"]))), {
    a: { mayCreateCluster: false, critical: false },
    b: { mayCreateCluster: true, critical: true },
    c: { mayCreateCluster: false, critical: false },
    d: { mayCreateCluster: undefined, critical: false },
  });
});

/** Returns the log lines and the reported members after each step. Null: there is no quorum. */
function play(members: string, steps: readonly (readonly [seconds: number, voters: string | null])[]): string[] {
  const lines: string[] = [];
  const critical = newCriticalMembers({
    warn: (fields: unknown) => void lines.push(`warn ${JSON.stringify(fields)}`),
    info: () => void lines.push("info"),
  });
  for (const [seconds, voters] of steps) {
    const region = voters === null ? {} : { criticalVoters: voters.split(" ").filter(Boolean) };
    critical.update({ raft: { members: members.split(" ") }, region }, instant(seconds * 1_000));
    lines.push(`${seconds}: ${critical.inspect().criticalMembers.join(" ")}`);
  }
  return lines;
}

test("members that are critical for ten seconds are logged once, and so is the end of it", () => {
  const steps = [0, 9, 10, 12].map((seconds) => [seconds, "a b"] as const);
  assert.is(
    play("a b c", [...steps, [14, ""]]).join("|"),
    '0: |9: |warn {"members":["a","b"]}|10: a b|12: a b|info|14: ',
  );
});

test("short episodes do not add up", () => {
  const steps = ["a", "", "a", "a"].map((voters, index) => [5 * index, voters] as const);
  assert.is(play("a b c", steps).join("|"), "0: |5: |10: |15: ");
});

test("the loss of the quorum is not logged as a recovery", () => {
  const steps = ["a", "a", null].map((voters, index) => [10 * index, voters] as const);
  assert.is(play("a b c", steps).join("|"), '0: |warn {"members":["a"]}|10: a|20: ');
});

test("a cluster of two has no critical members", () => {
  const steps = [0, 60].map((seconds) => [seconds, "a b"] as const);
  assert.is(play("a b", steps).join("|"), "0: |60: ");
});

test.run();
