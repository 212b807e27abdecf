// The table of deadlocks in docs/internals/PROTOCOL.md, cell by cell as the page has it, and workers with `within`.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../../support/patience.ts";
import { root } from "../../../support/run.ts";
import type { LockFields } from "../driver.ts";
import { assertNewer, type Context, expect, type Request, type Scenario } from "../scenario.ts";

const columns = ["typescript", "python", "go", "java"] as const;
type Language = (typeof columns)[number];
type Fields = Partial<LockFields>;

/** What becomes of a request for `lock`, which `holder` has. */
async function fateOf({ other }: Context, lock: string, holder: Request, request: Request): Promise<string> {
  let hasEnded = false;
  void request.response.then(() => (hasEnded = true));
  await until("the request waits or has ended", async () => hasEnded || (await other.check(lock)).queueLength > 0);
  if (!hasEnded) return "waits";
  const { error, token } = await request.response;
  return error ?? (token === (await holder.token()) ? "enters" : "is granted");
}

/** A program returns the words of its cell. Without `isHeld`, it does not pass the context of its block on, as in Go. */
type Program = (context: Context, isHeld: boolean) => Promise<string>;

const again =
  (first: Fields, second: (holder: number, isHeld: boolean) => Fields): Program =>
  async (context, isHeld) => {
    const holder = await context.hold(first);
    return fateOf(context, context.name, holder, context.request(second(holder.id, isHeld)));
  };

const inside = (fields: Fields): Program => again({}, (id, isHeld) => ({ ...fields, ...(isHeld && { inside: id }) }));
const twice = (fields: Fields): Program => again({ isPlain: true }, (after) => ({ ...fields, isPlain: true, after }));

/** Two workers hold one lock each, and request that of the other. `start` returns the fields of both requests. */
const opposite =
  (start: (context: Context, isHeld: boolean, worker: number) => Promise<[Fields, (id: number) => Fields]>): Program =>
  async (context, isHeld) => {
    const { name, hold, enqueue, request } = context;
    const [[one, oneNext], [two, twoNext]] = [await start(context, isHeld, 1), await start(context, isHeld, 2)];
    const [first, second] = [await hold({ ...one, names: [`${name}/b`] }), await hold(two)];
    await enqueue(oneNext(first.id));
    const closing = request({ ...twoNext(second.id), names: [`${name}/b`] });
    return (await fateOf(context, `${name}/b`, first, closing)).replace("waits", "both wait");
  };

const isPlain = true;

/** In the order of the rows. */
const programs: readonly Program[] = [
  inside({}),
  inside({ reentrant: true }),
  inside({ isWorker: true }),
  inside({ isWorker: true, reentrant: true }),
  async ({ name, hold, request, enqueue }) => {
    const outer = await hold({ names: [`${name}/outer`] });
    const worker = { inside: outer.id, isWorker: true };
    const first = request(worker);
    const token = await first.token();
    const second = await enqueue(worker);
    await expect(first.unlock());
    assertNewer(await second.token(), token);
    return "they take turns";
  },
  twice({}),
  twice({ reentrant: true }),
  again({}, (within) => ({ within })),
  opposite(async (_, isHeld) => [{}, (id) => (isHeld ? { inside: id } : {})]),
  opposite(async () => [{ isPlain }, (after) => ({ isPlain, after })]),
  opposite(async ({ name, hold }, _, worker) => {
    const fields = { isPlain, inside: (await hold({ names: [`${name}/${worker}`] })).id };
    return [fields, () => fields];
  }),
  opposite(async () => [{ isPlain }, (within) => ({ isPlain, within })]),
];

function table(): string[][] {
  const page = readFileSync(join(root, "docs/internals/PROTOCOL.md"), "utf8");
  const lines = /^\| the program \| TypeScript \| Python \| Go \| Java \|\n.*\n((?:\|.*\n)+)/m.exec(page)?.[1] ?? "";
  const rows = lines.trimEnd().split("\n");
  assert.equal(rows.length, programs.length, "each row of the table needs a program");
  return rows.map((row) => row.replaceAll("`", "").slice(2, -2).split(" | "));
}

const cells = (language: Language): Scenario[] =>
  table().flatMap(([row, ...texts], index) => {
    const [cell = ""] = (texts[columns.indexOf(language)] ?? "").split(": ");
    return cell.split(" with held, else ").map((expected, without) => ({
      rule: `blocks and tasks, row ${index + 1}: ${row}${without ? ", without held" : ""}: ${expected}`,
      run: async (context) => assert.equal(await programs[index]?.(context, without === 0), expected),
    }));
  });

const workerWithin = (inner: string, fields: Fields): Scenario => ({
  rule: `a worker with within waits for a lock that its block holds in ${inner}`,
  run: async ({ name, hold, enqueue }) => {
    const outer = await hold({ names: [`${name}/outer`] });
    const held = await hold({ ...fields, inside: outer.id });
    const worker = await enqueue({ within: outer.id });
    await expect(held.unlock());
    assertNewer(await worker.token(), await held.token());
    for (const lock of [worker, outer]) await expect(lock.unlock());
  },
});

export const blockScenarios = (language: Language): Scenario[] => [
  ...cells(language),
  workerWithin("an inner block", {}),
  workerWithin("a plain acquire", { isPlain }),
  {
    rule: "a deadlock of a request with within does not advise that option",
    run: async ({ name, hold, request }) => {
      const outer = await hold();
      const inner = await hold({ names: [`${name}/inner`], inside: outer.id });
      for (const fields of [{ within: inner.id }, { within: outer.id }]) {
        const { error, message = "" } = await request({ ...fields, reentrant: false }).response;
        assert.equal(error, "DEADLOCK");
        assert.doesNotMatch(message, /within/i);
      }
    },
  },
];
