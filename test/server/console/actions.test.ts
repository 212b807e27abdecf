import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Action, readScope, type Scope, scopePagesMax } from "../../../src/console/model/action-scope.ts";
import { type Api, execute, type Failure } from "../../../src/console/model/actions.ts";
import type { Get } from "../../../src/console/model/contention.ts";
import type { Holder, Waiter, Yielding } from "../../../src/console/model/responses.ts";

const test = suite("console/actions");

const holderOf = (token: number, rest: Partial<Holder> = {}) =>
  ({ token, lease_id: 1, owner: "anna", context: "task", granted_at_ms: 200, ...rest }) as Holder;
const waiter = {
  request: "r",
  lease_id: 1,
  owner: "anna",
  context: "task",
  asked_at_ms: 100,
  demands: [{ lock: "L" }],
} as unknown as Waiter;
const force: Action = { type: "force", lock: "L", holder: holderOf(7) };
const revoke: Action = { type: "revoke", lease: 1, owner: "anna" };
const terms = { reason: "why", graceSeconds: 0, force: false };
const scope: Scope = { held: ["L"], remaining: [], awaited: [], yields: [], isComplete: true };

const getOf =
  (respond: (path: string) => object): Get =>
  async <Body>(path: string) =>
    ({ next_page_token: "", ...respond(path) }) as Body;
const apiOf = (respond: (body?: object) => object, get = getOf(() => ({}))): Api => ({
  get,
  send: async <Body>(_: string, __: string, body?: object) => respond(body) as Body,
});

test("the scope has all locks of the grant or lease, the chosen one first, and the holders that remain", async () => {
  const locks = [
    { name: "A", holders: [holderOf(3, { lease_id: 2, owner: "bert" }), holderOf(7)] },
    { name: "B", holders: [holderOf(8)] },
    { name: "L", holders: [holderOf(7), holderOf(9)] },
  ];
  const get = getOf(() => ({ locks, waiters: [waiter] }));
  const ofBert = { lock: "A", owners: ["bert"] };
  const remaining = [{ lock: "L", owners: ["anna"] }, ofBert];
  assert.equal(await readScope(get, force), { ...scope, held: ["L", "A"], remaining });
  assert.equal(await readScope(get, revoke), { ...scope, held: ["A", "B", "L"], remaining: [ofBert], awaited: ["L"] });
});

test("the scope says if a lease has more locks than it reads", async () => {
  const get = getOf(() => ({ locks: [{ name: "L", holders: [holderOf(7)] }], next_page_token: "more" }));
  const { held, isComplete } = await readScope(get, force);
  assert.equal([held.length, isComplete], [scopePagesMax, false]);
});

const unreadable = getOf(() => {
  throw new Error("no response");
});

test("a cancel reads nothing, and says that the request may have been granted", async () => {
  const api = apiOf(() => ({ token: 0 }), unreadable);
  const { type, text } = await execute(api, { type: "cancel", waiter }, terms, null);
  assert.match(`${type} ${text}`, /^surprise The request of "anna" for "L" no longer waits. It may have been granted/);
});

const ask: Action = { ...force, type: "yield" };
const plain: Yielding = { reason: "first", grace_ms: 8_000, force: false };
const forced: Yielding = { ...plain, force: true };

test("the scope of a yield request has the pending ones of all locks of its grant", async () => {
  const locks = [
    { name: "A", holders: [holderOf(3, { yielding: plain }), holderOf(7)] },
    { name: "B", holders: [holderOf(7, { yielding: forced })] },
    { name: "L", holders: [holderOf(7)] },
  ];
  const get = getOf((path) => (path.includes(":verify") ? { holder: holderOf(7, { yielding: plain }) } : { locks }));
  assert.equal((await readScope(get, ask)).yields, [
    { ...plain, lock: "L" },
    { ...forced, lock: "B" },
  ]);
});

const yields: Record<string, readonly [shown: Yielding | null, pending: Yielding | null, sent: number, RegExp]> = {
  "the first": [null, null, 1, /^done Asked .* replaces any earlier request/],
  "a second": [plain, plain, 1, /^surprise Asked .* keeps its earliest deadline/],
  "one over a release by force": [forced, forced, 1, /^surprise .* is called off, unless you lack the manage/],
  "one over a request that was not shown": [null, forced, 0, /^failed Not sent/],
  "one over a request that has changed": [plain, forced, 0, /^failed Not sent/],
};

for (const [name, [shown, pending, sent, expected]] of Object.entries(yields)) {
  test(`a yield request replaces only what the dialog has shown: ${name}`, async () => {
    const bodies: unknown[] = [];
    const get = getOf(() => ({ holder: holderOf(7, pending === null ? {} : { yielding: pending }) }));
    const api = apiOf((body) => ({ tokens: [bodies.push(body)] }), get);
    const { type, text } = await execute(api, ask, terms, { ...scope, yields: shown ? [{ ...shown, lock: "L" }] : [] });
    assert.match(`${type} ${text}`, expected);
    assert.is(bodies.length, sent);
  });
}

test("a yield request is not sent if the pending one cannot be read", async () => {
  const api = apiOf(() => ({ tokens: [7] }), unreadable);
  assert.is((await execute(api, ask, terms, scope)).text, 'Failed: Ask to yield for "anna" on "L": no response.');
});

test("a grace period of 0 is sent as 1 ms, because 0 names none", async () => {
  const bodies: unknown[] = [];
  const api = apiOf((body) => ({ tokens: [bodies.push(body)] }));
  for (const graceSeconds of [0, 1]) await execute(api, { ...force, type: "yield" }, { ...terms, graceSeconds }, scope);
  assert.equal(
    bodies,
    [1, 1_000].map((grace_ms) => ({ token: 7, reason: "why", grace_ms, force: false })),
  );
});

test("a result says when the lock becomes free", async () => {
  const api = apiOf(() => ({ tokens: [7] }));
  const delayed = { ...force, holder: holderOf(7, { lock_delay_ms: 30_000 }) };
  const results = await Promise.all([
    execute(api, delayed, terms, scope),
    execute(api, { ...force, type: "yield" }, { ...terms, force: true }, scope),
  ]);
  assert.equal(
    results.map(({ text }) => text),
    [
      'Released "L" from "anna". A lock-delay of 30 s has begun.',
      'Asked "anna" to yield "L". A release by force follows when the grace period ends.',
    ],
  );
});

test("a revocation points to the cancel, because the lease may have begun to wait after the last read", async () => {
  const scopes = [scope, { ...scope, awaited: ["L"] }, { ...scope, isComplete: false }, null];
  const results = await Promise.all(
    scopes.map((each) =>
      execute(
        apiOf(() => ({ locks: 1 })),
        revoke,
        terms,
        each,
      ),
    ),
  );
  assert.equal(
    results.map(({ text }) => text.includes("Cancel request")),
    [true, true, true, true],
  );
});

test("a failure may have taken effect only if the node does not rule that out", async () => {
  const isUncertain = async ([status, reason]: readonly [number, string]): Promise<boolean> => {
    const failure: Failure = { status, reason, message: "" };
    const { text } = await execute(
      apiOf(() => Promise.reject(failure)),
      force,
      terms,
      scope,
    );
    return text.includes("may have taken effect");
  };
  const failures = [
    [0, ""],
    [503, "unknown-outcome"],
    [503, "no-leader"],
    [503, "no-quorum"],
    [403, ""],
  ] as const;
  assert.equal(await Promise.all(failures.map(isUncertain)), [true, true, false, false, false]);
});

test.run();
