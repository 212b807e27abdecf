// Records the operations of all clients and their results as JSON lines, so that a run can be checked afterwards,
// here or by an external checker. One process runs all clients, so all times are from one monotonic clock.

import { writeFileSync } from "node:fs";

export interface Header {
  readonly v: 1;
  readonly kind: "hdr";
  readonly seed: number;
  readonly git: string;
  readonly locks: number;
  readonly ttlMs: number;
  readonly rho: number;
  readonly epsMs: number;
  readonly electionMs: number;
  readonly regions: number;
  readonly nodes: number;
}

export type Action = "acquire" | "renew" | "release" | "check" | "cancel" | "write";

/** The result of an operation. `info` lines have `unknown`. */
export type Result =
  | "granted"
  | "held"
  | "released"
  | "notHeld"
  | "expired"
  | "stale"
  | "locked"
  | "free"
  | "renewed"
  | "lost"
  | "written"
  | "refused"
  | "unknown";

interface Common {
  /** Identifies the operation. */
  readonly id: number;
  /** The client, which has one operation in progress at a time. */
  readonly proc: number;
  /** Nanoseconds of the monotonic clock of the recording process. */
  readonly t: string;
  readonly f: Action;
  readonly lock: string;
  /** The request id, which is the same for all attempts. */
  readonly req: string;
  /** Of an invocation: the grant to renew or release. Of a completion: the grant that the response contains. */
  readonly token?: number;
  readonly ttlMs?: number;
}

export interface Invocation extends Common {
  readonly kind: "inv";
}

/** `ok`: it was executed. `fail`: it was not executed. `info`: this is unknown, and the proc does nothing more. */
export interface Completion extends Common {
  readonly kind: "ok" | "fail" | "info";
  readonly out: Result;
}

/** One attempt of an operation, from the request at `t0` to the response or timeout at `t1`. */
export interface Attempt {
  readonly kind: "att";
  readonly id: number;
  readonly t0: string;
  readonly t1: string;
  readonly node: string;
}

export interface Fault {
  readonly kind: "fault";
  readonly t: string;
  readonly fault: string;
  readonly node: string;
}

export interface Phase {
  readonly kind: "phase";
  readonly p: "faults" | "heal" | "final";
}

/** A change of leadership that was observed at about `t`. */
export interface Server {
  readonly kind: "srv";
  readonly node: string;
  readonly t: string;
  readonly ev: "leader" | "stepdown";
}

export type Line = Header | Invocation | Completion | Attempt | Fault | Phase | Server;

/** A recorded run. Lines are in the order in which they happened. */
export interface Recording {
  readonly header: Header;
  readonly lines: Line[];
}

/** An operation from its invocation to its end. Times are in milliseconds since the first operation of the run. */
export interface Operation {
  readonly id: number;
  readonly proc: number;
  readonly action: Action;
  readonly lock: string;
  readonly req: string;
  readonly invokedAt: number;
  /** When the successful attempt was sent. The client counts the ttl from here. */
  readonly sentAt: number;
  /** Infinite if the outcome is unknown, because the operation may still take effect. */
  readonly endedAt: number;
  readonly result: Result;
  readonly token: number | null;
  readonly ttlMs: number;
}

export const clock = (): string => process.hrtime.bigint().toString();

export const newRecording = (header: Omit<Header, "v" | "kind">): Recording => {
  const line: Header = { v: 1, kind: "hdr", ...header };
  return { header: line, lines: [line] };
};

export const recordFault = (recording: Recording, fault: string, node: string): void => {
  recording.lines.push({ kind: "fault", t: clock(), fault, node });
};

export const recordPhase = (recording: Recording, p: Phase["p"]): void => {
  recording.lines.push({ kind: "phase", p });
};

export const writeRecording = (recording: Recording, file: string): void =>
  writeFileSync(file, recording.lines.map((line) => `${JSON.stringify(line)}\n`).join(""));

export const parseRecording = (text: string): Recording => {
  const lines = text
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as Line);
  const header = lines[0];
  if (header?.kind !== "hdr") throw new Error("the first line of a recording must be its header");
  return { header, lines };
};

/** Joins invocations and completions. Throws if an operation has no completion, because the run is then incomplete. */
export function operationsOf(recording: Recording): Operation[] {
  const begun = new Map<number, Invocation>();
  const sent = new Map<number, string>();
  const operations: Operation[] = [];
  const origin = firstMoment(recording);
  const moment = (t: string) => Number(BigInt(t) - origin) / 1e6;
  for (const line of recording.lines) {
    switch (line.kind) {
      case "inv":
        begun.set(line.id, line);
        break;
      case "att":
        sent.set(line.id, line.t0);
        break;
      case "ok":
      case "fail":
      case "info": {
        const invocation = begun.get(line.id);
        if (invocation === undefined) throw new Error(`operation ${line.id} ended before it began`);
        begun.delete(line.id);
        operations.push({
          id: line.id,
          proc: line.proc,
          action: line.f,
          lock: line.lock,
          req: line.req,
          invokedAt: moment(invocation.t),
          sentAt: moment(sent.get(line.id) ?? invocation.t),
          endedAt: line.kind === "info" ? Number.POSITIVE_INFINITY : moment(line.t),
          result: line.out,
          token: line.token ?? invocation.token ?? null,
          ttlMs: line.ttlMs ?? invocation.ttlMs ?? recording.header.ttlMs,
        });
        break;
      }
      default:
    }
  }
  if (begun.size > 0) throw new Error(`${begun.size} operations have no end`);
  return operations;
}

/** Until when a client may use a grant or renewal. It stops before any server can grant the lock to another client. */
export const validUntil = (operation: Operation, { rho, epsMs }: Pick<Header, "rho" | "epsMs">): number =>
  operation.sentAt + operation.ttlMs * (1 - rho) - epsMs;

export const byLock = (operations: readonly Operation[]): Map<string, Operation[]> => {
  const locks = new Map<string, Operation[]>();
  for (const operation of operations) {
    const list = locks.get(operation.lock);
    if (list === undefined) locks.set(operation.lock, [operation]);
    else list.push(operation);
  }
  return locks;
};

const firstMoment = (recording: Recording): bigint => {
  for (const line of recording.lines) if (line.kind === "inv") return BigInt(line.t);
  return 0n;
};
