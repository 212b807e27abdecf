// The clients of a configuration. Each follows a script, one call at a time, and relies on its responses for as long as
// a careful client may. What clients rely on must be true.

import {
  type FencingToken,
  leaseId,
  logIndex,
  millis,
  type NodeId,
  requestId,
  wallTime,
} from "../../../src/actors/core/scalars.ts";
import type { Operation, Result } from "../../../src/actors/formats/operations.ts";
import { check } from "../sim/checkers/observer.ts";
import { type ClientState, type History, type Hold, highestTerm, withClient } from "./history.ts";
import type { NodeEvent } from "./node.ts";

/** A line of a script. `propose` and `read` go to raft itself, in configurations without a gateway. */
export type ScriptStep =
  | { readonly type: "propose" }
  | { readonly type: "read" }
  | { readonly type: "acquire"; readonly lock: string; readonly request: string }
  /** Waits for a lock in its queue, under the lease that was opened. */
  | { readonly type: "wait"; readonly lock: string; readonly request: string }
  | { readonly type: "open" }
  | { readonly type: "renew" }
  | { readonly type: "release"; readonly lock: string }
  | { readonly type: "check"; readonly lock: string };

export interface Script {
  readonly name: string;
  /** The nodes that it may call. */
  readonly at: readonly NodeId[];
  readonly steps: readonly ScriptStep[];
}

/** The ttl of all leases, and how much earlier a client stops relying on them. Milliseconds. */
export interface Spans {
  readonly ttl: number;
  readonly allowance: number;
}

/** The next step of a client, or null if there is none. */
export function nextStep(script: Script, client: ClientState): ScriptStep | null {
  return client.waiting === null ? (script.steps[client.next] ?? null) : null;
}

/** Whether the step is possible yet: a client that holds nothing has nothing to release. */
export function isPossible(step: ScriptStep, client: ClientState): boolean {
  if (step.type === "wait") return client.lease !== null;
  if (step.type === "renew") return client.lease !== null || client.holds.length > 0;
  if (step.type === "release") return client.holds.some(({ lock, releasing }) => lock === step.lock && !releasing);
  return true;
}

const budget = millis(1_000_000);
/** Longer than any exploration. */
const wait = millis(100_000);

function operationOf(step: ScriptStep, { name }: Script, client: ClientState, { ttl }: Spans): Operation | null {
  switch (step.type) {
    case "propose":
    case "read":
      return null;
    case "acquire": {
      const under = client.lease === null ? { ttl: millis(ttl) } : { lease: leaseId(client.lease.id) };
      return { type: "acquire", lock: step.lock, owner: name, under, requestedAt: wallTime(0) };
    }
    case "wait":
      return {
        type: "acquireAll",
        demands: [{ lock: step.lock, mode: "exclusive", permits: 1, limit: 0 }],
        owner: name,
        under: { lease: leaseId(client.lease?.id ?? 0) },
        context: "",
        wait,
        priority: 0,
        delay: millis(0),
        metadata: "",
        requestedAt: wallTime(0),
      };
    case "open":
      return { type: "openLease", owner: name, ttl: millis(ttl) };
    case "renew":
      return { type: "renewLease", lease: leaseId(client.lease?.id ?? client.holds[0]?.lease ?? 0) };
    case "release": {
      const held = client.holds.find(({ lock }) => lock === step.lock);
      return { type: "release", lock: step.lock, grant: { token: (held?.token ?? 0) as FencingToken, owner: name } };
    }
    case "check":
      return { type: "check", lock: step.lock };
  }
}

export interface Caller {
  readonly script: Script;
  readonly at: number;
  readonly node: NodeId;
  readonly spans: Spans;
  readonly now: number;
}

/** A client makes its next call. Returns its new state, and the message to the node. */
export function startCall(
  history: History,
  { script, at, node, spans, now }: Caller,
): { history: History; event: NodeEvent } {
  const client = history.clients[at] as ClientState;
  const step = script.steps[client.next] as ScriptStep;
  const call = at * 100 + client.next;
  const id = requestId("request" in step ? `${script.name}-${step.request}` : `${script.name}:${client.next}`);
  const waiting = {
    call,
    node,
    requestId: id,
    sentAt: now,
    floor: highestTerm(history),
    tokenFloor: history.tokenSeen,
    committedFloor: step.type === "read" || step.type === "check" ? history.committed.length : 0,
    holder: "lock" in step ? (holdOf(history, step.lock, now)?.token ?? null) : null,
  };
  // A proposal that goes to raft directly gets no response.
  const asked = step.type === "propose" ? { next: client.next + 1 } : { waiting };
  const holds = client.holds.map((hold) =>
    step.type === "release" && hold.lock === step.lock ? { ...hold, releasing: true } : hold,
  );
  const operation = operationOf(step, script, client, spans);
  return { history: withClient(history, at, { ...asked, holds }), event: messageOf(step, { id, call, operation }) };
}

function messageOf(
  step: ScriptStep,
  { id, call, operation }: { id: ReturnType<typeof requestId>; call: number; operation: Operation | null },
): NodeEvent {
  if (operation !== null) {
    const message = { type: "request", call, requestId: id, operation, bytes: 1, budget };
    return { type: "message", from: "clients", to: "gateway", message };
  }
  if (step.type === "read") {
    const message = { type: "read", queries: [{ type: "check", requestId: id, lock: "l" }] };
    return { type: "message", from: "gateway", to: "raft", message };
  }
  const write = { type: "openLease", owner: id, ttl: millis(1) };
  const message = {
    type: "propose",
    commands: [{ type: "write", requestId: id, committedAtArrival: logIndex(0), write }],
  };
  return { type: "message", from: "gateway", to: "raft", message };
}

/** A client gets a response. */
export function answered(history: History, scripts: readonly Script[], told: Told): History {
  const at = history.clients.findIndex(({ waiting }) => waiting?.call === told.call);
  const client = history.clients[at];
  const step = scripts[at]?.steps[client?.next ?? 0];
  if (client?.waiting == null || step === undefined) return history;
  const done = withClient(history, at, { next: client.next + 1, waiting: null });
  return believe(done, { ...told, at, client, step });
}

export interface Told {
  readonly call: number;
  readonly result: Result;
  readonly spans: Spans;
  readonly now: number;
}

type Heard = Told & { readonly at: number; readonly client: ClientState; readonly step: ScriptStep };

function believe(history: History, heard: Heard): History {
  const { result, at, client, spans, now } = heard;
  const sentAt = client.waiting?.sentAt ?? 0;
  const until = sentAt + spans.ttl - spans.allowance;
  switch (result.type) {
    case "granted":
      return granted(history, heard, { token: result.token, lease: result.lease, until });
    case "leaseOpened":
      checkLease(history, result.lease, until);
      return withClient(history, at, { lease: { id: result.lease, until } });
    case "leaseRenewed":
      return renewed(history, at, { lease: result.lease, until, now });
    case "released":
      return withClient(history, at, { holds: client.holds.filter(({ token }) => token !== result.token) });
    case "locked":
    case "held":
      checkHolder(history, heard, result.holder.token);
      return { ...history, tokenSeen: Math.max(history.tokenSeen, result.holder.token) };
    case "free":
      checkHolder(history, heard, null);
      return history;
    default:
      return history;
  }
}

function checkLease(history: History, lease: number, until: number): void {
  const ended = history.ended[lease];
  check(
    ended === undefined || ended >= until,
    "no lease ends early",
    () => `lease ${lease} is acknowledged until ${until} and ended at ${ended}`,
  );
}

function renewed(
  history: History,
  at: number,
  { lease, until, now }: { lease: number; until: number; now: number },
): History {
  checkLease(history, lease, until);
  const client = history.clients[at] as ClientState;
  // A response that arrives too late does not revive an expired lease.
  const extended = (former: number): number => (former > now ? Math.max(former, until) : former);
  return withClient(history, at, {
    lease: client.lease?.id === lease ? { id: lease, until: extended(client.lease.until) } : client.lease,
    holds: client.holds.map((hold) => (hold.lease === lease ? { ...hold, until: extended(hold.until) } : hold)),
  });
}

function granted(history: History, heard: Heard, grant: { token: number; lease: number; until: number }): History {
  const { at, client, step, now } = heard;
  const { waiting } = client;
  if ((step.type !== "acquire" && step.type !== "wait") || waiting?.requestId == null) return history;
  const { token, lease } = grant;
  const former = history.granted[waiting.requestId];
  check(
    former === undefined || former === token,
    "a request is granted once",
    () => `${waiting.requestId}: ${former}, then ${token}`,
  );
  check(
    former !== undefined || token > waiting.tokenFloor,
    "tokens rise",
    () => `${token} was granted to a request that was sent when ${waiting.tokenFloor} was known`,
  );
  // A lock under the client's own lease is held for as long as the lease.
  const until = client.lease?.id === lease ? client.lease.until : grant.until;
  const isImplicit = client.lease?.id !== lease;
  if (isImplicit) checkLease(history, lease, until);
  for (const [other, { holds }] of history.clients.entries()) {
    const rival = holds.find((hold) => hold.lock === step.lock && !hold.releasing && hold.until > now);
    check(
      other === at || rival === undefined || until <= now,
      "a lock has one holder",
      () =>
        `${step.lock}: client ${at + 1} with ${token} until ${until}, client ${other + 1} with ${rival?.token} until ${rival?.until}`,
    );
  }
  const hold: Hold = { lock: step.lock, token, lease, until, releasing: false };
  return {
    ...withClient(history, at, { holds: [...client.holds.filter(({ lock }) => lock !== step.lock), hold] }),
    granted: { ...history.granted, [waiting.requestId]: token },
    tokenSeen: Math.max(history.tokenSeen, token),
  };
}

/** The lock that a client relies on now. */
const holdOf = ({ clients }: History, lock: string, now: number): Hold | undefined =>
  clients.flatMap(({ holds }) => holds).find((hold) => hold.lock === lock && !hold.releasing && hold.until > now);

/** A client that held the lock during the whole call must be named as its holder. */
function checkHolder(history: History, { client, step, now }: Heard, token: number | null): void {
  const { waiting } = client;
  if (waiting === null || !("lock" in step)) return;
  const hold = holdOf(history, step.lock, now);
  check(
    hold === undefined || hold.token !== waiting.holder || hold.token === token,
    "a read names the holder of a lock",
    () =>
      `${step.lock} is held with ${hold?.token} until ${hold?.until}, and ${token ?? "no holder"} was reported at ${now}`,
  );
}
