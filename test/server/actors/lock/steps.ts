// Tests of the lock table as tables of cases. A case is a list of requests, each with the responses that it must cause.

import type { Test } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../../src/actors/core/messages.ts";
import type { Result, Write } from "../../../../src/actors/formats/operations.ts";
import type { LockState } from "../../../../src/actors/lock/state.ts";
import { acquireAll, applyEntry, eventTexts, holdersOn, replicaWithLeases } from "./queue-build.ts";

/** A response, or only its type. */
type Expected = object | Result["type"] | null;

interface Named {
  readonly id: string;
  readonly write: Write;
}

/**
 * A request, the response to it, the responses that waiting requests get because of it, in order, and the events, if
 * they matter. A function checks the state between two requests.
 */
export type Step =
  | readonly [
      request: Write | Command | Named,
      response: Expected,
      ends?: Readonly<Record<string, Expected>>,
      events?: readonly string[],
    ]
  | ((state: LockState) => void);

export type Cases = Readonly<Record<string, readonly Step[]>>;

/** A request with this id. By default, the first request for locks under lease 2 has the id `q2`. */
export const as = (id: string, write: Write): Named => ({ id, write });

/** Checks the holders of a lock, with owner and token. */
export const holders =
  (lock: string, ...expected: readonly string[]): Step =>
  (state) =>
    assert.equal(holdersOn(state, lock), expected);

/** Makes one test of each case. It begins with the leases of six owners. */
export function testCases(test: Test, cases: Cases, start: () => LockState = () => replicaWithLeases(6)): void {
  for (const [name, steps] of Object.entries(cases)) test(name, () => void play(steps, start()));
}

/** Sends the requests, checks their responses, and returns the replica. */
export function play(steps: readonly Step[], state = replicaWithLeases()): LockState {
  const ids = new Set<string>();
  for (const [place, step] of steps.entries()) {
    if (typeof step === "function") {
      step(state);
      continue;
    }
    const [request, response, ends = {}, expectedEvents] = step;
    const { id, write } = "id" in request ? request : { id: defaultId(request, ids), write: request };
    const { result, waitResults, events } = applyEntry(state, write, id);
    assert.equal(comparable(result, response), response, `response ${place + 1}`);
    assert.equal(
      waitResults.map(([waiter, given]) => [waiter, comparable(given, ends[waiter])]),
      Object.entries(ends),
      `responses to waiting requests after request ${place + 1}`,
    );
    if (expectedEvents !== undefined) assert.equal(eventTexts(events), expectedEvents, `events ${place + 1}`);
  }
  return state;
}

/** Anna holds x, and bert, carl and dora wait for it, in this order. */
export const queueForX: readonly Step[] = [
  [acquireAll(1, "x"), "granted"],
  [acquireAll(2, "x"), "queued"],
  [acquireAll(3, "x"), "queued"],
  [acquireAll(4, "x"), "queued"],
];

function defaultId(request: Write | Command, ids: Set<string>): string | undefined {
  if (request.type !== "acquireAll" || !("lease" in request.under)) return undefined;
  const id = `q${request.under.lease}`;
  if (ids.has(id)) return undefined;
  ids.add(id);
  return id;
}

const comparable = (result: Result | null, expected: Expected | undefined) =>
  typeof expected === "string" ? result?.type : result;
