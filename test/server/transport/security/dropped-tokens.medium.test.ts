// A node notices a token that returns to its access file.

import { deepEqual, equal, ok } from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { pino } from "pino";
import { hashOf } from "../../../../src/cli/commands/token.ts";
import { openAccess } from "../../../../src/transport/security/access.ts";
import { confirmationPrefix } from "../../../../src/transport/security/access-file.ts";
import { droppedMax, watchDroppedTokens } from "../../../../src/transport/security/dropped-tokens.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { suite } from "../../../support/suite.ts";

const test = suite("transport/security: dropped tokens");

/** The entries of `tokens`, by principal. */
type Tokens = Record<string, readonly string[]>;
const [a, b, c] = [hashOf("a"), hashOf("b"), hashOf("c")];
const confirmation = (digit: string): string => confirmationPrefix + digit.repeat(32);

function newNode() {
  const [dataDir, accessFile] = [temporaryDirectory(), join(temporaryDirectory(), "access.json")];
  const logged: { msg: string; principals?: string[] }[] = [];
  const log = pino({ level: "warn" }, { write: (line) => void logged.push(JSON.parse(line)) });
  function write(content: Tokens | string | null): void {
    if (content === null) return rmSync(accessFile);
    const principals = Object.fromEntries(Object.entries(content).map(([name, tokens]) => [name, { tokens }]));
    writeFileSync(accessFile, typeof content === "string" ? content : JSON.stringify({ principals }));
  }
  /** Runs the node from its start to its stop. Returns the principals that it reports with each file. */
  async function run(
    first: Tokens,
    later: readonly (Tokens | string | null)[] = [],
    opened: Promise<void> | null = Promise.resolve(),
  ) {
    write(first);
    const access = openAccess({ accessFile }, log);
    const { inspect, written, formerPrincipalOf } = watchDroppedTokens(access, { dataDir, log, opened });
    const reports = [inspect().returnedPrincipals];
    for (const content of later) {
      write(content);
      access.check();
      reports.push(inspect().returnedPrincipals);
    }
    await Promise.resolve();
    await written();
    access.stop();
    return {
      reports,
      last: inspect(),
      formerly: (token: string) => formerPrincipalOf(`Bearer ${token}`),
      who: (token: string) => access.identify(new Socket(), `Bearer ${token}`).identity?.name,
    };
  }
  return { run, logged, dataDir, file: join(dataDir, "dropped-tokens.json") };
}

const [both, onlyWeb] = [{ ci: [a], web: [b] }, { web: [b] }];
const confirmed = { ...both, ci: [a, confirmation("1")] };

const cases: Record<string, readonly (readonly [file: Tokens, returned: string])[]> = {
  "a token that returns is reported until it is dropped again": [
    [both, ""],
    [onlyWeb, ""],
    [both, "ci"],
    [{ ...both, new: [c] }, "ci"],
    [onlyWeb, ""],
  ],
  "the steps of replace-token, and a renamed principal, return nothing": [
    [{ ci: [a] }, ""],
    [{ ci: [a, b] }, ""],
    [{ ci: [b] }, ""],
    [{ web: [b.toUpperCase()] }, ""],
  ],
  "a confirmation in the old file does not count, even if the node has never seen it": [
    [both, ""],
    [onlyWeb, ""],
    [confirmed, "ci"],
    [confirmed, "ci"],
  ],
  "a confirmation counts once, and only for its principal": [
    [both, ""],
    [{}, ""],
    [both, "ci web"],
    [confirmed, "web"],
    [confirmed, "web"],
    [{}, ""],
    [confirmed, "ci web"],
    [{ ci: [a, confirmation("1"), confirmation("2")] }, ""],
  ],
};

for (const [name, steps] of Object.entries(cases))
  test(`${name}, also if the node is down for each change`, async () => {
    const [first = {}, ...later] = steps.map(([file]) => file);
    const expected = steps.map(([, returned]) => returned);
    deepEqual((await newNode().run(first, later)).reports, expected);
    const { run } = newNode();
    for (const [file, returned] of steps) deepEqual((await run(file)).reports, [returned]);
  });

test("a returned token works, and is logged once for each start", async () => {
  const { run, logged } = newNode();
  equal((await run(both, [onlyWeb, both, { ...both, new: [c] }])).who("a"), "ci");
  await run(both);
  deepEqual(
    logged.map(({ principals }) => principals),
    [["ci"], ["ci"]],
  );
});

test("an access file that is missing, empty or half copied drops nothing", async () => {
  const { reports } = await newNode().run(both, [null, both, "", '{"principals":{"web":{}', { ...both, new: [c] }]);
  equal(reports.join(""), "");
});

test("the memory has no hashes of tokens, and forgets the oldest tokens", async () => {
  const { run, file } = newNode();
  const many = Array.from({ length: droppedMax - 1 }, (_, index) => hashOf(String(index)));
  const { reports } = await run(both, [onlyWeb, { many }, {}, both]);
  const text = readFileSync(file, "utf8");
  deepEqual([reports.at(-1), JSON.parse(text).dropped.length], ["web", droppedMax]);
  ok(!text.includes(b.slice(7, 29)));
  equal(Object.keys(JSON.parse(text).owners).length, droppedMax + 1);
});

test("the last principal of a revoked token is known, also after a restart and in a thread that does not write", async () => {
  const { run, file } = newNode();
  const first = await run({ ci: [a], web: [b] }, [{ builds: [a], web: [b] }, onlyWeb]);
  deepEqual([first.formerly("a"), first.formerly("never valid")], ["builds", undefined]);
  const text = readFileSync(file, "utf8");
  const reader = await run({}, [], null);
  deepEqual([reader.formerly("a"), reader.formerly("b"), readFileSync(file, "utf8")], ["builds", "web", text]);
  equal((await run({})).formerly("b"), "web", "it was revoked while the node was down");
});

test("a file without principals, as 0.10.0 writes it, still reports returns, and names later revocations", async () => {
  const { run, file } = newNode();
  await run(both, [onlyWeb]);
  const { present, dropped } = JSON.parse(readFileSync(file, "utf8"));
  writeFileSync(file, JSON.stringify({ present, dropped }));
  const { formerly } = await run(onlyWeb, [{}]);
  deepEqual([formerly("a"), formerly("b"), (await run({ ci: [a] })).reports], [undefined, "web", ["ci"]]);
});

test("nothing is written before the data directory is open, and a damaged file is logged", async () => {
  const { run, logged, dataDir, file } = newNode();
  await run(both, [onlyWeb], new Promise(() => undefined));
  deepEqual(readdirSync(dataDir), []);
  writeFileSync(file, "{}");
  deepEqual((await run(both, [onlyWeb, both])).reports, ["", "", "ci"]);
  equal(logged[0]?.msg, "cannot read which tokens were dropped; this node forgets them");
});

test("the time of a return outlasts a restart, and a correction has its own", async () => {
  const { run } = newNode();
  const beganAt = Date.now();
  const { last: first } = await run({ ci: [a] }, [{ ci: [b] }, { ci: [a] }]);
  ok(first.tokenReturnedAt >= beganAt && first.tokensReturned === 1);
  await pause(2);
  deepEqual((await run({ ci: [a] })).last, first);
  ok((await run({ ci: [b] })).last.tokenReturnedAt > first.tokenReturnedAt);
  deepEqual((await run({ ci: [c] })).last, { returnedPrincipals: "", tokensReturned: 0, tokenReturnedAt: 0 });
});

test.run();
