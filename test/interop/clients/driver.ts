// A driver is a process that uses one client as a program would. It reads one JSON command per line, runs each command
// concurrently, and prints one JSON response with the `id` of the command. It exits when its input ends, without
// waiting for open blocks. It passes bad arguments on, because the client must reject them. After `close`, it can
// connect another client. The warnings of the client go to stderr.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type {
  Delay,
  Holder,
  Leader,
  LockErrorCode,
  LockEvent,
  LossReason,
  Observation,
} from "../../../src/client/index.ts";
import { signalChild } from "../../support/stalls.ts";

/** An absent field means the default of the client. */
export interface ConnectFields {
  /** Absent or empty: those of the profile. */
  readonly endpoints?: string;
  readonly profile?: string;
  readonly owner?: string;
  readonly ttlMs?: number;
  readonly connectTimeoutMs?: number;
  readonly requestTimeoutMs?: number;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly token?: string;
  readonly tokenFile?: string;
  readonly followLeader?: boolean;
  /** Creates the client without connecting it. */
  readonly isLazy?: boolean;
  readonly closeTimeoutMs?: number;
  readonly closeAtOnce?: boolean;
  /** TypeScript has no such default, and ignores it. */
  readonly reentrant?: boolean;
  /** For `warnings`: gives a logger to a client that has none by default. */
  readonly hasLogger?: boolean;
  /**
   * Gives the client an observer that keeps each event for `observed`. With `observerMs`, its first call then takes that
   * long. With `observerThrows`, every call then throws the worst that the language has.
   */
  readonly hasObserver?: boolean;
  readonly observerMs?: number;
  readonly observerThrows?: boolean;
}

/** Exclusive by default, and a semaphore with `limit`. */
export interface ModeFields {
  readonly shared?: boolean;
  readonly limit?: number;
  readonly permits?: number;
}

export interface Workers {
  /**
   * Before the response, `count` workers take the lock `name` at the same time, and release it at once. They are started
   * under the lock or the leadership, and inherit from it whatever the language passes on: the context, the scope. If
   * one fails, its error is the response.
   */
  readonly workers?: { readonly name: string; readonly count: number };
}

export interface Enclosed {
  /**
   * The id of a `lock` or `campaign` command, or of a `lead` command for its latest run. It may have ended since.
   * The request names its lock as the enclosing
   * one (N5). Without `inside`, it is made by a thread or task that is outside every block.
   */
  readonly within?: number;
}

export interface LockFields extends ModeFields, Workers, Enclosed {
  /** A name has the mode of the command. If there is an object, which has its own mode, the command has none. */
  readonly names: readonly (string | ({ readonly name: string } & ModeFields))[];
  /** 0: do not wait. If it is absent, the driver sets no wait, because the default depends on `holdAtLeastMs`. */
  readonly waitMs?: number;
  readonly priority?: number;
  /** A client without further leases ignores it. */
  readonly ttlMs?: number;
  readonly lockDelayMs?: number;
  readonly holdAtLeastMs?: number;
  readonly holdAtMostMs?: number;
  /** Acquires the lock without a block. `unlock` releases it. */
  readonly isPlain?: boolean;
  readonly metadata?: string | Readonly<Record<string, string>>;
  /** Another lock that the same task takes inside the block. The response is about this lock. */
  readonly nested?: string;
  /** Every kind of callback that the client offers is first given one that throws the worst that the language has. */
  readonly hasBrokenCallbacks?: boolean;
  /** False: `unlock` responds when the release is sent. `lost` may follow it. */
  readonly waitForRelease?: boolean;
  /** TypeScript enters only a named lock. So for true, its driver passes the block of `inside` as `within`. */
  readonly reentrant?: boolean;
  /**
   * The id of a `lock` command, whose block makes this request, and stays open whatever the result. Unless this request
   * `isPlain`, it is unlocked before that block gets another `inside` or its `unlock`.
   */
  readonly inside?: number;
  /** With `inside`: that block starts a worker (a promise, thread, asyncio task or goroutine), which makes the request. */
  readonly isWorker?: boolean;
  /** The id of a `lock` command that `isPlain`. The thread or task that has made that request makes this one next. */
  readonly after?: number;
  readonly ticket?: string;
  readonly recordResult?: boolean;
}

export interface CampaignFields extends Workers, Enclosed {
  readonly name: string;
  readonly value?: string;
  /** 0: do not wait. */
  readonly waitMs?: number;
  readonly holdAtMostMs?: number;
}

/**
 * What the work of `lead` and `share` does. It adds a `Run`. Until it must stop, it applies `fails` and `returns`, and
 * waits for its stop signal for 20 ms in between. Then it stays for as long as `lingers`, and returns.
 */
export interface Behaviour {
  /** The work of these partitions fails with the message "broken work". That of a leader has the partition 0. */
  readonly fails?: readonly number[];
  readonly returns?: boolean;
  readonly lingers?: boolean;
}

/** One call of the work. */
export interface Run {
  readonly partition: number;
  readonly token: number;
  /** What its stop signal says when `runs` asks, also after its end. */
  readonly mustStop: boolean;
  readonly hasEnded: boolean;
}

export interface LeadFields extends Behaviour {
  readonly name: string;
  readonly value?: string;
  readonly waitMs?: number;
  readonly priority?: number;
  readonly holdAtLeastMs?: number;
}

export interface ShareFields extends Behaviour {
  readonly group: string;
  readonly count: number;
}

/** Has one of `prefix`, `name` (of one lock) and `leaseId`. */
export interface WatchFields {
  readonly prefix?: string;
  readonly name?: string;
  readonly leaseId?: number;
  readonly afterRevision?: number;
}

export interface Traced {
  /**
   * A W3C `traceparent`. The driver makes it the active span context of OpenTelemetry while it runs the command, as an
   * instrumented program has it; for `lock` until the block is left. It may come with `lock`, `campaign`, `proclaim`,
   * `resign`, `check` and `verify`.
   */
  readonly traceparent?: string;
}

/**
 * The field `lock` is the id of a `lock` or `campaign` command, and `watch` is the id of a `watch` or `observe` command.
 * Only `cancel` is sent before that command has responded.
 */
export type Command = Traced & Operation;

type Operation =
  | ({ readonly op: "connect" } & ConnectFields)
  /**
   * Enters a block like that of `withLock`, and responds with `token`. Stays in the block until `unlock`, also after the
   * signal of a loss or the cancellation of its task.
   */
  | ({ readonly op: "lock" } & LockFields)
  /** Acquires detached for `forMs`, and responds with `ticket`. `cancel` applies to it. */
  | ({ readonly op: "detach"; readonly forMs: number } & LockFields)
  | { readonly op: "releaseTicket"; readonly ticket: string }
  /**
   * Leaves the block of a `lock` command, and responds with its result. With `throws`, the block throws an error of a
   * type named `JobFailed`, with the message "secret". The driver catches it, and responds as after a normal end.
   */
  | { readonly op: "unlock"; readonly lock: number; readonly throws?: true }
  /** Cancels the wait, which then responds with `ABORTED`. */
  | { readonly op: "cancel"; readonly lock: number }
  /** Responds at once with `held`. */
  | { readonly op: "state"; readonly lock: number }
  /** Waits until the client signals the loss, and responds with `reason`; with `message` only on request. */
  | { readonly op: "lost"; readonly lock: number; readonly withMessage?: boolean }
  /** Waits until the client signals that the lock is at risk, unless it is so now. */
  | { readonly op: "atRisk"; readonly lock: number }
  /** Waits until the holder is asked to yield, or has been asked before. `yielding` is the latest request. */
  | { readonly op: "asked"; readonly lock: number }
  /** Waits until the client leads, and responds with `token`. The leadership has no block. */
  | ({ readonly op: "campaign" } & CampaignFields)
  /**
   * These call `runAsLeader` and `sharePartitions`, and respond when that ends. `cancel` applies to them, and the
   * response then has no error, however the language reports a cancellation.
   */
  | ({ readonly op: "lead" } & LeadFields)
  | ({ readonly op: "share" } & ShareFields)
  /** Replaces the whole behaviour of the `lead` or `share` command with this id, also for work that runs. */
  | ({ readonly op: "behave"; readonly lock: number } & Behaviour)
  /** Responds with its `runs` so far, in the order of their starts. Like `behave`, it may directly follow that command. */
  | { readonly op: "runs"; readonly lock: number }
  /** Changes the value of a campaign. Fails with `LOST` after a known loss, and with `NOT_HELD` after `resign`. */
  | { readonly op: "proclaim"; readonly lock: number; readonly value: string }
  /** Ends the leadership of a campaign. Never fails, also not after a loss or for a second time. */
  | { readonly op: "resign"; readonly lock: number }
  /**
   * Each creates an iterator and responds without reading from it. The client may begin to watch now or with the first
   * `next`, so an error may be the response of either.
   */
  | ({ readonly op: "watch" } & WatchFields)
  | { readonly op: "observe"; readonly name: string }
  /**
   * Reads one item, and responds with `event` (watch) or `leader` (observe). Responds with `ended` if `stop` or `close`
   * has ended the iterator. The driver never reads ahead. An iterator has at most one open `next`.
   */
  | { readonly op: "next"; readonly watch: number }
  /** Ends the iterator from outside, also while a `next` waits. */
  | { readonly op: "stop"; readonly watch: number }
  /** Responds with `holders`, `delays`, `queueLength` and `limit`. */
  | { readonly op: "check"; readonly name: string }
  /** Responds with `current`, and if it is true with `holder`. */
  | { readonly op: "verify"; readonly name: string; readonly token: number }
  /** Responds with `disconnections`: a count that rises with each that the client reports to the program. */
  | { readonly op: "disconnections" }
  /** Responds with `warnings`: those that the client has logged since the last such command. */
  | { readonly op: "warnings" }
  /** Waits until the observer has `count` events since the last such command, and responds with all as `observed`. */
  | { readonly op: "observed"; readonly count: number }
  /** Keeps the program busy. */
  | { readonly op: "block"; readonly ms: number }
  /** Responds when closing returns. `inside` is the id of a `lock` command: its block closes, and then stays open. */
  | { readonly op: "close"; readonly inside?: number };

/** The objects in a response have exactly the fields of their types, also those that are 0 or empty. */
export interface Response {
  readonly token?: number;
  readonly ticket?: string;
  readonly held?: boolean;
  readonly error?: LockErrorCode;
  readonly message?: string;
  readonly reason?: LossReason | undefined;
  /** The owner that holds the lock: with `LOCKED`, and for `verify`. */
  readonly holder?: string | undefined;
  readonly yielding?: { readonly lock: string; readonly reason: string; readonly graceMs: number };
  readonly current?: boolean;
  readonly event?: SeenEvent;
  /** Null: there is no leader. */
  readonly leader?: Leader | null;
  readonly ended?: true;
  readonly holders?: readonly Pick<Holder, "owner" | "leaseId" | "token" | "mode" | "permits" | "metadata">[];
  readonly delays?: readonly Pick<Delay, "owner" | "token">[];
  readonly queueLength?: number;
  readonly limit?: number;
  readonly disconnections?: number;
  readonly warnings?: readonly string[];
  readonly runs?: readonly Run[];
  /** Spelled as in the TypeScript SDK. */
  readonly observed?: readonly Observation[];
}

/** `kind` is spelled as in the TypeScript SDK, for example `yield-asked`. */
export type SeenEvent = Pick<
  LockEvent,
  "kind" | "lock" | "owner" | "leaseId" | "token" | "text" | "queueLength" | "revision" | "resumeAfter"
>;

export interface Driver {
  readonly pid: number;
  readonly send: (command: Command) => { readonly id: number; readonly response: Promise<Response> };
  readonly signal: (signal: NodeJS.Signals) => void;
  readonly stderr: () => string;
  readonly kill: () => Promise<void>;
}

const running = new Set<Driver["kill"]>();
process.once("exit", () => {
  for (const kill of running) void kill();
});

/** `onFailure` is called if the process ends before `kill`, or prints something that is not JSON. */
export function startDriver([program = "", ...args]: readonly string[], onFailure: (error: Error) => void): Driver {
  const child = spawn(program, args);
  const callbacks: ((response: Response) => void)[] = [];
  let stderr = "";
  let isKilled = false;
  const ended = new Promise<void>((resolve) => {
    child.once("close", (code, signal) => {
      if (!isKilled) onFailure(new Error(`the driver has ended with ${signal ?? code}`));
      running.delete(kill);
      resolve();
    });
  });
  const kill = () => {
    isKilled = true;
    child.kill("SIGKILL");
    return ended;
  };
  running.add(kill);
  child.on("error", onFailure);
  child.stdin.on("error", onFailure);
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    stderr += chunk;
  });
  createInterface(child.stdout).on("line", (line) => {
    try {
      const { id, ...response } = JSON.parse(line);
      callbacks[id - 1]?.(response);
    } catch {
      onFailure(new Error(`the driver has printed ${line}`));
    }
  });
  return {
    pid: child.pid ?? -1,
    send: (command) => {
      const response = new Promise<Response>((resolve) => callbacks.push(resolve));
      const id = callbacks.length;
      child.stdin.write(`${JSON.stringify({ id, ...command })}\n`);
      return { id, response };
    },
    signal: (signal) => signalChild(child, signal),
    stderr: () => stderr,
    kill,
  };
}
