// The checker of the history reports each kind of wrong answer, and accepts the right ones that look like it.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { mutated } from "../../model/sim/mutants/planting.ts";
import { bugs } from "./bugs.ts";
import { type Answer, type Listed, type Told, violations } from "./rules.ts";

const test = suite("cluster/history/rules");

const operation = (invokedAt: number, owner: string, result: Told["result"], token: number | null = null): Told => ({
  action: result === "released" ? "release" : "acquire",
  lock: "x",
  owner,
  invokedAt,
  endedAt: result === "unknown" ? Number.POSITIVE_INFINITY : invokedAt + 10,
  result,
  token,
  ttlMs: 2000,
  transmissions: 1,
});

const told = [
  operation(1000, "anna", "granted", 1),
  operation(2000, "bert", "held"),
  operation(3000, "anna", "released", 1),
  operation(4000, "bert", "granted", 2),
  operation(7000, "carl", "unknown"),
];

const held = (owner: string, token: number, at: number) => ({ lock: "x", owner, began_at_ms: at, hold: { token } });
const [anna, bert] = [held("anna", 1, 1000), held("bert", 2, 4000)];
const ended = (record: typeof anna, at: number, how: string) => ({
  ...record,
  ended_at_ms: at,
  hold: { ...record.hold, how },
});
const released = ended(anna, 3000, "released");
const attempts = { how: "refused", count: 1, blocker_owner: "anna", blocker_token: 1 };
const refused = { lock: "x", owner: "bert", began_at_ms: 2000, ended_at_ms: 2000, attempts };
const answer = (...records: Listed[]): Answer => ({ node: "n1", records, gaps: [] });
const away = (since_ms: number): Answer => ({ ...answer(bert), gaps: [{ kind: "away", since_ms, until_ms: 3500 }] });
const blocked = (fields: Partial<typeof attempts>) => answer({ ...refused, attempts: { ...attempts, ...fields } });

const cases: Record<string, [RegExp | null, ...Answer[]]> = {
  "a history that grows": [null, answer(anna), answer(bert, refused, released)],
  "a node that is behind another": [null, answer(released), { ...answer(anna), node: "n2" }],
  "a grant whose response was lost": [
    null,
    answer(held("carl", 3, 7000), ended(bert, 6000, "expired"), refused, released),
  ],
  "a missed end": [null, answer(ended(anna, 3500, "unspecified"))],
  "an omission in a gap": [null, away(500)],
  "an omission beside a gap": [/token 1 is missing/, away(1500)],
  "a hold that appears twice": [/twice/, answer(anna, released)],
  "a hold that lasts after its end": [/still held/, answer(bert, refused, anna)],
  "an end that is taken back": [/no longer/, answer(released), answer(anna)],
  "a holder that vanishes": [/no longer/, answer(anna), answer()],
  "a wrong holder": [/not granted/, answer(held("carl", 1, 1000))],
  "an invented hold": [/not granted/, answer(held("anna", 9, 1000))],
  "a wrong beginning": [/beginning/, answer(held("anna", 1, 1500))],
  "a late release": [/wrong end/, answer(ended(anna, 3500, "released"))],
  "a release as an expiry": [/wrong end/, answer(ended(anna, 3000, "expired"))],
  "an early expiry": [/wrong end/, answer(ended(bert, 5000, "expired"))],
  "an invented result": [/wrong result/, answer({ ...released, hold: { ...released.hold, returned: true } })],
  "a missing refusal": [/0 refusals/, answer(bert, released)],
  "a refusal that counts twice": [/2 refusals/, blocked({ count: 2 })],
  "a refusal at another time": [/not refused/, answer({ ...refused, ended_at_ms: 2500 })],
  "a blocker of another time": [/blocker$/, blocked({ blocker_owner: "bert", blocker_token: 2 })],
};

for (const [name, [says, ...answers]] of Object.entries(cases)) {
  test(`${name} is ${says === null ? "accepted" : "reported"}`, () =>
    assert.match(violations(told, answers).join("\n"), says ?? /^$/));
}

test("a hold has exactly the result of its release, unless that was not confirmed", () => {
  const isWrong = (isRecorded: boolean, result: object): boolean => {
    const run = { sent: { exit_code: 1 }, isRecorded };
    const withRun = told.map((each) => (each.action === "release" ? { ...each, run } : each));
    return violations(withRun, [answer({ ...released, hold: { ...released.hold, ...result } })]).length > 0;
  };
  const listed = [{ exit_code: 1 }, {}, { exit_code: 0 }];
  assert.equal(
    [true, false].map((isRecorded) => listed.map((result) => isWrong(isRecorded, result))),
    [
      [false, true, true],
      [false, false, true],
    ],
  );
});

test("the text that a planted bug replaces occurs once in its file", () => {
  for (const bug of bugs) mutated(bug);
});

test.run();
