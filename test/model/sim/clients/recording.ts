// Records the requests and responses of simulated clients in the format of the runs with real processes, so that the
// same rules and the same linearizability check apply to both. Only locks under implicit leases are recorded, because
// renewals move deadlines.

import type { Result } from "../../../../src/actors/formats/operations.ts";
import {
  type Completion,
  type Invocation,
  newRecording,
  type Recording,
} from "../../../cluster/recording/recording.ts";
import type { Schedule } from "../machines/schedule.ts";
import type { Plan } from "../plans/plan.ts";
import type { Attempt, ClientWitness, Request } from "./clients.ts";

export interface Recorder extends ClientWitness {
  readonly recording: Recording;
}

type Told = Pick<Completion, "kind" | "out"> & { readonly token?: number; readonly ttlMs?: number };

const unknown: Told = { kind: "info", out: "unknown" };

function resultOf(result: Result | null): Told {
  switch (result?.type) {
    case "granted":
      return { kind: "ok", out: "granted", token: result.token, ttlMs: result.ttl };
    case "held":
      return { kind: "fail", out: "held" };
    case "released":
      return { kind: "ok", out: "released" };
    case "notHeld":
      return { kind: "fail", out: "notHeld" };
    case "grantExpired":
      return { kind: "fail", out: "expired" };
    case "staleToken":
      return { kind: "fail", out: "stale" };
    case "locked":
      return { kind: "ok", out: "locked", token: result.holder.token };
    case "free":
      return { kind: "ok", out: "free" };
    default:
      return unknown;
  }
}

const nanoseconds = (ms: number): string => BigInt(Math.round(ms * 1e6)).toString();

/** The recorded form of an operation; null for operations that are not recorded. */
function invocationOf(request: Request): Pick<Invocation, "f" | "lock" | "token" | "ttlMs"> | null {
  const { operation } = request;
  switch (operation.type) {
    case "acquire":
      return "ttl" in operation.under ? { f: "acquire", lock: operation.lock, ttlMs: operation.under.ttl } : null;
    case "release": {
      const { token } = operation.grant;
      return token === undefined ? null : { f: "release", lock: operation.lock, token };
    }
    case "check":
      return { f: "check", lock: operation.lock };
    default:
      return null;
  }
}

/** Records the clients of a run. The plan must have no clients that hold several locks under a lease. */
export function recordRun(timetable: Schedule, { seed, regions, node, cluster, workload }: Plan): Recorder {
  const recording = newRecording({
    seed,
    git: "",
    locks: workload.locks,
    ttlMs: workload.ttlMax,
    rho: cluster.clockRateErrorMax,
    epsMs: cluster.clockAllowanceMs,
    electionMs: node.electionMsMax,
    regions: regions.length,
    nodes: regions.reduce((sum, nodes) => sum + nodes, 0),
  });
  const line = (request: Request) => ({
    id: request.id,
    // A client without a response sends nothing more under its name, so each operation may count as a client of its
    // own.
    proc: request.id,
    t: nanoseconds(timetable.now),
    req: request.requestId ?? `nameless ${request.id}`,
  });
  const asked = (request: Request): void => {
    const invocation = invocationOf(request);
    if (invocation !== null) recording.lines.push({ kind: "inv", ...line(request), ...invocation });
  };
  const settled = (request: Request, result: Result | null, attempt: Attempt | null): void => {
    const invocation = invocationOf(request);
    if (invocation === null) return;
    if (attempt !== null) {
      const { sentAt, node: at } = attempt;
      const t1 = nanoseconds(timetable.now);
      recording.lines.push({ kind: "att", id: request.id, t0: nanoseconds(sentAt), t1, node: at });
    }
    recording.lines.push({ ...line(request), ...invocation, ...resultOf(result) });
  };
  return { recording, asked, attempted: () => undefined, settled };
}
