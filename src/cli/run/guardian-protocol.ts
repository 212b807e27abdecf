// The messages between `run` and its guardian: one JSON object per line. Times are decimal strings, because JSON
// numbers are too small for nanoseconds.

import type { Socket } from "node:net";

export type ForwardedSignal = "SIGINT" | "SIGTERM" | "SIGHUP" | "SIGQUIT" | "SIGUSR1" | "SIGUSR2";
export const forwardedSignals: readonly ForwardedSignal[] = [
  "SIGINT",
  "SIGTERM",
  "SIGHUP",
  "SIGQUIT",
  "SIGUSR1",
  "SIGUSR2",
];

/** The argument of the guardian. */
export interface Setup {
  /** The descriptor of the connection to `run`. */
  readonly socket: number;
  /** The descriptors above 2 that the command inherits. */
  readonly descriptors: readonly number[];
  readonly ignoresHangup: boolean;
  /** Whether the guardian starts in the process group of `run`, and leaves the command there. */
  readonly sharesTerminal: boolean;
}

/** The command to run, and the limits for stopping it. Strings can contain the escapes of bytes.ts. */
export interface StartOptions {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** When the lock may be lost, as a time of `nowNs`. */
  readonly deadlineNs: string;
  /** How long before the deadline the command must be gone. */
  readonly marginMs: number;
  /** The time between SIGTERM and SIGKILL. */
  readonly graceMs: number;
  /** Whether daemons cease to be processes of the command when it ends by itself. */
  readonly leavesDaemons: boolean;
  /** Whether a forwarded signal reaches the other processes only after the command has ended. */
  readonly signalsCommandFirst?: boolean;
}

export type ToGuardian =
  | { readonly type: "start"; readonly options: StartOptions }
  /** The lease was renewed. */
  | { readonly type: "deadline"; readonly deadlineNs: string }
  /** `isEarly`: the command had not started, so it cannot have had the signal already. */
  | { readonly type: "signal"; readonly signal: ForwardedSignal; readonly isEarly: boolean }
  /** Stops the command, with this time between SIGTERM and SIGKILL. */
  | { readonly type: "terminate"; readonly graceMs: number };

/** Why the guardian stopped the command: the deadline was near, `run` requested it, or `run` itself has ended. */
export type StopReason = "deadline" | "request" | "disconnect";

/** No process of the command runs any more. */
export interface Gone {
  readonly type: "gone";
  /** The exit code or the signal of the command itself. The other one is null. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** Null if the command ended by itself. */
  readonly stopReason: StopReason | null;
  /** The last signal that arrived after the end of the command, unless its other processes have ended well. */
  readonly lateSignal?: NodeJS.Signals;
}

export type FromGuardian =
  | { readonly type: "ready" }
  /** `blindSpot` is the reason why the guardian cannot see all processes of the command; null if it can. */
  | { readonly type: "started"; readonly pid: number; readonly blindSpot: string | null }
  /** The whole process group of `run` has had SIGINT. */
  | { readonly type: "interrupted" }
  /** The process group of the command is empty, so its number can be given to an unrelated process. */
  | { readonly type: "groupEnded" }
  /** The command has ended by itself, and processes outside its session no longer belong to it. */
  | { readonly type: "daemonsLeft"; readonly session: number }
  /** Too little time was left before the deadline to start the command. */
  | { readonly type: "tooLate" }
  | { readonly type: "failed"; readonly code: string; readonly message: string }
  | { readonly type: "terminating"; readonly stopReason: StopReason }
  /** The command has ended, but processes that it started still run. */
  | { readonly type: "lingering"; readonly names: string }
  /** SIGKILL does not end these processes. The guardian keeps trying. */
  | { readonly type: "survivors"; readonly names: string }
  /**
   * Precedes `gone`, unless the processes that the command has left have ended well. A signal that was sent to them and
   * to `run` can end them before `run` forwards it. `signalsRead` counts the `signal` messages that came in time.
   */
  | { readonly type: "othersFailed"; readonly signalsRead: number }
  | Gone;

export const toLine = (message: ToGuardian | FromGuardian): string => `${JSON.stringify(message)}\n`;

/** Calls `onMessage` for every message on the socket. */
export function onMessages<Message extends ToGuardian | FromGuardian>(
  socket: Socket,
  onMessage: (message: Message) => void,
): void {
  let text = "";
  socket.setEncoding("utf8");
  socket.on("data", (chunk: string) => {
    text += chunk;
    const lines = text.split("\n");
    text = lines.pop() ?? "";
    for (const line of lines) onMessage(JSON.parse(line) as Message);
  });
}
