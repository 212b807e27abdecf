// Generates recordings for tests of the linearizability checker: runs of clients with a correct lock, in which some
// responses are lost; the same runs with one wrong result; and small random recordings. `hasValidOrder` checks small
// recordings by exhaustive search.

import { createRandom } from "../../model/sim/plans/random.ts";
import type { Lock, LockModel } from "./lock-model.ts";
import type { Action, Operation, Result } from "./recording.ts";

const defaultTtlMs = 1_000;

interface Facts {
  readonly id: number;
  readonly from: number;
  readonly to: number;
  readonly token?: number | null;
}

export const newOperation = (action: Action, result: Result, { id, from, to, token }: Facts): Operation => ({
  id,
  proc: id,
  action,
  lock: "a",
  req: `${id}`,
  invokedAt: from,
  sentAt: from,
  endedAt: result === "unknown" ? Number.POSITIVE_INFINITY : to,
  result,
  token: token ?? null,
  ttlMs: defaultTtlMs,
});

/** Whether the model accepts any order. Tries all orders. */
export function hasValidOrder(operations: readonly Operation[], model: LockModel, lock: Lock = model.initial): boolean {
  const latest = operations.reduce((earliest, { endedAt }) => Math.min(earliest, endedAt), Number.POSITIVE_INFINITY);
  if (latest === Number.POSITIVE_INFINITY) return true;
  return operations.some((operation) => {
    const next = operation.invokedAt <= latest ? model.step(lock, operation, latest) : null;
    const rest = operations.filter((other) => other !== operation);
    return next !== null && hasValidOrder(rest, model, next);
  });
}

const possibleOutcomes: readonly (readonly [Action, Result])[] = [
  ["acquire", "granted"],
  ["acquire", "granted"],
  ["acquire", "held"],
  ["acquire", "unknown"],
  ["acquire", "unknown"],
  ["release", "released"],
  ["release", "unknown"],
  ["release", "notHeld"],
  ["release", "stale"],
  ["release", "lost"],
  ["check", "free"],
  ["check", "locked"],
  ["check", "locked"],
  ["check", "unknown"],
  ["renew", "renewed"],
  ["renew", "lost"],
  ["renew", "unknown"],
];

/** A few random operations. About half of these recordings are linearizable. */
export function randomOperations(seed: number): Operation[] {
  const random = createRandom(seed, "operations").next;
  const upTo = (limit: number) => Math.floor(random() * limit);
  const count = 3 + upTo(5);
  const tokens = 2 + upTo(3);
  // The ttl is random too, so that of two grants with unknown outcomes the older one does not always end first.
  return Array.from({ length: count }, (_, id) => {
    const [action, result] = possibleOutcomes[upTo(possibleOutcomes.length)] as readonly [Action, Result];
    const from = upTo(30);
    const needsToken = result !== "held" && result !== "free" && !(action === "acquire" && result === "unknown");
    const facts = { id, from, to: from + 1 + upTo(20), ...(needsToken ? { token: 1 + upTo(tokens) } : {}) };
    return { ...newOperation(action, result, facts), ttlMs: 1 + upTo(20) };
  });
}

export interface Plan {
  readonly seed: number;
  readonly clients: number;
  readonly operations: number;
  /** The fraction of responses that are lost. */
  readonly lost: number;
}

/**
 * Simulates clients of a correct lock. Each client sends one request at a time, every operation takes effect at one
 * moment before its response, and grants expire. Operations whose responses are lost take effect late or never.
 */
export function simulatedOperations({ seed, clients, operations: count, lost }: Plan): Operation[] {
  const random = createRandom(seed, "operations").next;
  const free = Array.from({ length: clients }, () => ({ at: random() * 10, token: 0 }));
  const begun: { client: (typeof free)[number]; effectAt: number; facts: Facts; action: Action; isLost: boolean }[] =
    [];
  const found: Operation[] = [];
  let lock = { token: 0, until: 0 };
  let highest = 0;
  const takeEffect = (now: number): void => {
    begun.sort((a, b) => a.effectAt - b.effectAt);
    for (let next = begun[0]; next !== undefined && next.effectAt <= now; next = begun[0]) {
      begun.shift();
      if (lock.until + defaultTtlMs * 0.1 <= next.effectAt) lock = { token: 0, until: 0 };
      const { action, facts, client, effectAt, isLost } = next;
      let [result, token]: [Result, number] = ["unknown", facts.token ?? 0];
      if (action === "acquire" && lock.token === 0) {
        highest += 1;
        lock = { token: highest, until: effectAt + defaultTtlMs };
        [result, token] = ["granted", highest];
      } else if (action === "acquire") result = "held";
      else if (action === "check") [result, token] = lock.token === 0 ? ["free", 0] : ["locked", lock.token];
      else if (lock.token !== token) result = lock.token === 0 ? "notHeld" : "stale";
      else {
        lock = { token: 0, until: 0 };
        result = "released";
      }
      if (isLost) continue;
      if (action !== "check") client.token = result === "granted" ? token : 0;
      const shows = token > 0 && result !== "held" && result !== "free";
      found.push(newOperation(action, result, { ...facts, ...(shows ? { token } : {}) }));
    }
  };
  for (let id = 0; id < count; id += 1) {
    const client = free.reduce((first, each) => (each.at < first.at ? each : first));
    takeEffect(client.at);
    const from = client.at;
    const to = from + 2 + random() * (random() < 0.05 ? 200 : 8);
    const isLost = random() < lost;
    const chosen = random();
    let action: Action = "acquire";
    if (chosen < 0.2) action = "check";
    else if (client.token > 0) action = "release";
    const facts = { id, from, to, token: action === "release" ? client.token : null };
    if (isLost) found.push(newOperation(action, "unknown", facts));
    if (!isLost || random() < 0.5) {
      const effectAt = from + random() * (isLost ? 500 : to - from);
      begun.push({ client, effectAt, facts, action, isLost });
    }
    client.at = to + random() * 3;
    // A client with an unknown outcome ends, and a new one takes its place.
    if (isLost) client.token = 0;
  }
  takeEffect(Number.POSITIVE_INFINITY);
  return found;
}

/** The same run with one impossible result, or null if the run has no operation to change. */
export function withWrongResult(
  operations: readonly Operation[],
  seed: number,
): { readonly what: string; readonly operations: readonly Operation[] } | null {
  const random = createRandom(seed, "operations").next;
  const one = <Element>(elements: readonly Element[]) => elements[Math.floor(random() * elements.length)];
  const grants = operations.filter(({ result }) => result === "granted");
  const releases = operations.filter(({ result }) => result === "released");
  const spans = releases.flatMap((release) =>
    grants.filter(({ token }) => token === release.token).map((grant) => ({ grant, release })),
  );
  const span = one(spans);
  if (span === undefined) return null;
  const { grant, release } = span;
  const isWithin = ({ invokedAt, endedAt, result }: Operation): boolean =>
    result !== "unknown" && spans.some((each) => each.grant.endedAt < invokedAt && endedAt < each.release.invokedAt);
  const within = one(operations.filter(isWithin));
  const from = release.endedAt + 1;
  const late = { ...release, id: -1, invokedAt: from, sentAt: from, endedAt: from + 1 };
  const changes = [
    { what: "a token granted twice", operations: [...operations, { ...grant, id: -1 }] },
    { what: "a grant released twice", operations: [...operations, late] },
    {
      what: "visible after its release",
      operations: [...operations, { ...late, action: "check", result: "locked" } as const],
    },
  ];
  if (within !== undefined) {
    const change = (changed: Partial<Operation>) =>
      operations.map((each) => (each === within ? { ...each, ...changed } : each));
    const token = Math.max(...grants.map((each) => each.token ?? 0)) + 1;
    changes.push(
      { what: "free while held", operations: change({ action: "check", result: "free", token: null }) },
      { what: "granted while held", operations: change({ action: "acquire", result: "granted", token }) },
    );
  }
  return one(changes) ?? null;
}
