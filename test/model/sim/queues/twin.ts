// The real lock table next to the model. Both apply every entry of the log, and must agree. Where the model leaves
// something open, such as which of several blockers a response names, the result of the table is checked by itself.

import type { Retention } from "../../../../src/actors/core/config.ts";
import type { Entry, LeaseChange } from "../../../../src/actors/core/messages.ts";
import type { RequestId } from "../../../../src/actors/core/scalars.ts";
import type { LockEvent, Outcome, UsageView } from "../../../../src/actors/formats/operations.ts";
import { check } from "../checkers/observer.ts";
import { applyEntry } from "./model.ts";
import { createModel, type Effected, type Graph, type Model, nodeOf } from "./model-state.ts";
import { checkTable } from "./rules.ts";

/** Passes a message to the lock actor, and returns its effects. */
export type Receive = (message: unknown) => readonly { readonly type: string }[];

export interface Twin {
  readonly model: Model;
  readonly receive: Receive;
}

export interface TableResult {
  readonly requestId: RequestId;
  readonly result: Outcome;
  /** Null for the result of a waiting request. */
  readonly attempt: number | null;
}

/** The results, changes and events that the table sent for an entry. */
export interface TableOutput {
  readonly results: TableResult[];
  readonly changes: LeaseChange[];
  readonly events: LockEvent[];
}

/** Watches all locks from the beginning. */
export function createTwin(retention: Retention, receive: Receive): Twin {
  readAll(receive, { type: "watch", call: 0, options: { what: { prefix: "" }, after: null, hasDeadlocks: true } });
  return { model: createModel(retention), receive };
}

/** Returns all effects of a message, including every page for the watcher. */
function readAll(receive: Receive, message: unknown): ReturnType<Receive> {
  const effects = receive(message);
  const hasPage = effects.some((effect) => effect.type === "send" && (effect as Sent).message.type === "watched");
  return hasPage ? [...effects, ...readAll(receive, { type: "continueWatch", call: 0 })] : effects;
}

type Sent = { readonly type: "send"; readonly message: { readonly type: string } };
type Usage = { readonly message: { readonly result: { readonly principals: readonly [UsageView] } } };
type Answering = { readonly results: readonly TableResult[] };

export function outputOf(effects: ReturnType<Receive>): TableOutput {
  const output: TableOutput = { results: [], changes: [], events: [] };
  for (const effect of effects) {
    if (effect.type !== "send") continue;
    const { message } = effect as Sent;
    if (message.type === "results" || message.type === "addRemainingTime") {
      output.results.push(...(message as unknown as Answering).results);
    } else if (message.type === "changed") {
      output.changes.push(...(message as unknown as { changes: readonly LeaseChange[] }).changes);
    } else if (message.type === "watched") {
      output.events.push(...(message as unknown as { events: readonly LockEvent[] }).events);
    }
  }
  return output;
}

/** What the principal of an entry has in the table; null if no quota of bytes applies to the entry. */
function usedBytesOf(receive: Receive, { command }: Entry): number | null {
  const by = command.type === "write" && command.bytesMax !== undefined ? command.write.by : undefined;
  if (by?.quotas.bytes === undefined) return null;
  const [sent] = receive({ type: "query", call: 1, query: { type: "usage", principal: by.name } });
  return (sent as unknown as Usage).message.result.principals[0].bytes;
}

/** Applies the next entry to both. Throws if they differ or a rule is broken. */
export function applyToBoth(
  { model, receive }: Twin,
  entry: Entry,
): { readonly expected: Effected; readonly output: TableOutput } {
  const usedBytes = usedBytesOf(receive, entry);
  const output = outputOf(readAll(receive, { type: "apply", entries: [entry], audience: "proposer" }));
  const isRefused = output.results.some(({ result }) => result.type === "quota" && result.quota === "bytes");
  const expected = applyEntry(model, entry, usedBytes === null ? null : { usedBytes, isRefused });
  const seen = (): string =>
    `${entry.index}: ${JSON.stringify(entry.command)}: ${JSON.stringify({ output, expected })}`;
  same(
    output.results.map(({ requestId, result }) => `${requestId}: ${plain(result)}`),
    expected.results.map(({ requestId, outcome }) => `${requestId}: ${plain(outcome)}`),
    { rule: "the outcomes of an entry match the model", seen },
  );
  same(
    alarmsOf(output.changes),
    expected.alarms.map((alarm) => JSON.stringify(alarm)),
    {
      rule: "the alarms of an entry match the model",
      seen,
    },
  );
  same(
    output.events.filter(({ kind }) => kind !== "deadlock").map((event) => JSON.stringify(eventKey(event))),
    expected.events.map((event) => JSON.stringify(eventKey(event))),
    { rule: "the events of an entry match the model", seen },
  );
  // A retry gets the response that was right at the time of the first request.
  const { refusing } = expected;
  for (const { result } of output.results) {
    if (result.type === "deadlock" && refusing !== null) checkCycle(result, refusing, seen);
  }
  // The model does not predict which cycle is reported.
  same(
    output.events.flatMap(({ kind, cycle }) => (kind === "deadlock" ? [JSON.stringify(cycle)] : [])),
    output.results.flatMap(({ result }) =>
      result.type === "deadlock" && refusing !== null ? [JSON.stringify(result.cycle)] : [],
    ),
    { rule: "a new deadlock has one event, with the cycle of its response", seen },
  );
  checkTable(model, expected);
  return { expected, output };
}

/** Compares the two lists without their order. */
function same(
  output: readonly string[],
  expected: readonly string[],
  { rule, seen }: { rule: string; seen: () => string },
): void {
  const [one, other] = [[...output].sort(), [...expected].sort()];
  check(
    one.length === other.length && one.every((line, at) => line === other[at]),
    rule,
    () => `${one.join(" | ")} instead of ${other.join(" | ")} at ${seen()}`,
  );
}

/** With several holders, the response may refer to any of them. */
const notThisOne = ["staleToken", "heldByAnotherLease", "heldByAnotherOwner"];

/** An outcome without the parts that the model leaves open. */
function plain(outcome: Outcome): string {
  const { holder: _holder, blocker: _blocker, cycle: _cycle, ...rest } = outcome as Record<string, unknown>;
  if (notThisOne.includes(rest.type as string)) rest.type = "another holds it";
  const keys = Object.keys(rest).sort();
  return JSON.stringify(keys.map((key) => [key, Array.isArray(rest[key]) ? [...rest[key]].sort() : rest[key]]));
}

const alarmsOf = (changes: readonly LeaseChange[]): string[] =>
  changes.flatMap((change) => {
    if (change.type === "alarmSet") return [JSON.stringify({ set: change.alarm, span: change.span })];
    return change.type === "alarmCancelled" ? [JSON.stringify({ gone: change.alarm })] : [];
  });

/** The events whose text the model predicts. */
const speaking = ["granted", "forced", "proclaimed", "yieldAsked"];

type Key = Omit<LockEvent, "revision" | "queue">;

const eventKey = ({ kind, lock, owner, lease, token, text, span }: Key): unknown[] => [
  kind,
  lock,
  owner,
  lease,
  token,
  speaking.includes(kind) ? text : "",
  span,
];

/** Each party waits for the next one, and the last for the first. */
function checkCycle({ cycle }: Extract<Outcome, { type: "deadlock" }>, graph: Graph, seen: () => string): void {
  check(cycle.length > 0, "the response to a deadlock contains the cycle", seen);
  for (const [at, { waiter, blocker }] of cycle.entries()) {
    const next = cycle[(at + 1) % cycle.length]?.waiter;
    const isEdge = graph.get(nodeOf(waiter))?.has(nodeOf(blocker)) === true;
    const leadsOn = next !== undefined && nodeOf(blocker) === nodeOf(next);
    check(isEdge && leadsOn, "the reported cycle exists in the wait-for graph", () => `${at}: ${seen()}`);
  }
}
