// Decides which processes belong to a command, signals them, and finds out whether any still runs. Only descent counts.
// A daemon that works for the command may have its environment and its descriptors, but is never signalled.

import {
  allProcesses,
  argumentsOf,
  descendantsOf,
  hasProcessTable,
  ownChildren,
  type ProcessEntry,
  readProcess,
} from "./process-table.ts";
import type { Subreaper } from "./subreaper.ts";

export interface Processes {
  /** Signals all, or those that `isChosen`. Without /proc there is no choice. */
  readonly signal: (signal: NodeJS.Signals, isChosen?: (entry: ProcessEntry) => boolean) => void;
  /** Whether all have ended. Zombies do not count as running. */
  readonly isGone: () => boolean;
  /** Those that run, as far as the system shows them. */
  readonly running: () => readonly ProcessEntry[];
}

/** All descendants of this process, which is a subreaper. No process of the command can escape from them. */
export function adoptedProcesses(subreaper: Subreaper, spawned: () => readonly (number | null)[]): Processes {
  return {
    signal: (signal, isChosen = () => true) => {
      // An inner `run` forwards these signals itself, and its command must not get them twice.
      const isForwarded = signal !== "SIGKILL" && signal !== "SIGCONT";
      signalAll(descendantsOf(process.pid, isForwarded ? isGuardian : undefined).filter(isChosen), signal);
    },
    isGone: () => !subreaper.reap(spawned()),
    running: () => descendantsOf(process.pid).filter(({ isRunning }) => isRunning),
  };
}

/**
 * The processes that can be found without a subreaper: those in the session of `leader`, those in `known`, and their
 * descendants. Without /proc it is only the process group of `leader`. Daemons escape from both.
 */
export function visibleProcesses(leader: number | null, known: readonly ProcessEntry[] = []): Processes {
  if (!hasProcessTable()) {
    return {
      signal: (signal) => void (leader !== null && kill(-leader, signal)),
      isGone: () => leader === null || !groupExists(leader),
      running: () => [],
    };
  }
  let session = leader;
  let members = known;
  const find = (): readonly ProcessEntry[] => {
    const all = allProcesses();
    // The number of an empty session can be given to an unrelated process.
    if (session !== null && !groupExists(session) && !all.some((entry) => entry.session === session)) session = null;
    const starts = new Map(members.map(({ pid, startTicks }) => [pid, startTicks]));
    const found = new Set(all.filter((each) => each.session === session || starts.get(each.pid) === each.startTicks));
    for (const { pid } of found) for (const entry of all) if (entry.parent === pid) found.add(entry);
    members = [...found];
    return members;
  };
  const running = () => find().filter(({ isRunning }) => isRunning);
  return {
    signal: (signal, isChosen = () => true) => signalAll(find().filter(isChosen), signal),
    // A process that forks and ends during one search leaves a child that only the next search finds.
    isGone: () => running().length === 0 && running().length === 0,
    running,
  };
}

export const signalProcess = (pid: number, signal: NodeJS.Signals): void => void kill(pid, signal);

interface Origin {
  /** The session in which the command has started. */
  readonly session: number;
  readonly guardian: number | undefined;
}

/**
 * The processes that are in the session of the command at the time of each call, and the inner runs among them with
 * all their processes. Without /proc, `all` contains no daemons.
 */
export function withoutDaemons(all: Processes, { session, guardian }: Origin): Processes {
  if (!hasProcessTable()) return all;
  // SIGKILL also ends an inner guardian, whose processes would then look like daemons.
  let killedSessions: ReadonlySet<number> = new Set();
  const sessionsIn = (entries: readonly ProcessEntry[]): ReadonlySet<number> => {
    const others = entries.filter(({ pid }) => pid !== guardian);
    const isOfDaemon = ({ parent }: ProcessEntry) =>
      others.some((each) => each.pid === parent && each.session !== session);
    const innerGuardians = others.filter((entry) => isGuardian(entry) && !isOfDaemon(entry));
    const inner = innerGuardians.flatMap((entry) => [entry, ...descendantsOf(entry.pid)]);
    return new Set([session, ...killedSessions, ...inner.map((entry) => entry.session)]);
  };
  const running = () => {
    const entries = all.running();
    const sessions = sessionsIn(entries);
    return entries.filter((entry) => sessions.has(entry.session));
  };
  // A process that forks and ends during a search stays a child until it is reaped. A hidden child may be no daemon.
  const mayHaveMissed = () => ownChildren().some((child) => child === null || !child.isRunning);
  return {
    signal: (signal, isChosen = () => true) => {
      const sessions = sessionsIn(all.running());
      if (signal === "SIGKILL") killedSessions = sessions;
      all.signal(signal, (entry) => sessions.has(entry.session) && isChosen(entry));
    },
    isGone: () => all.isGone() || (running().length === 0 && running().length === 0 && !mayHaveMissed()),
    running,
  };
}

export const signalGroup = (group: number, signal: NodeJS.Signals): void => void kill(-group, signal);

export const groupExists = (group: number): boolean => kill(-group, 0) !== "ESRCH";

/** How long a process may take to end after SIGKILL before it is reported. */
const dyingMsMax = 2_000;

/** Describes the processes that SIGKILL does not end; null if all may still end. Call it while they are not gone. */
export function survivorsOf(processes: Processes, sinceKillMs: number): string | null {
  const running = processes.running();
  const forbidden = running.filter(({ pid }) => kill(pid, 0) === "EPERM");
  if (forbidden.length > 0) return `${namesOf(forbidden)} of another user`;
  return sinceKillMs < dyingMsMax ? null : namesOf(running);
}

const namesMax = 5;

/** For example "process 71 (sleep)". */
export function namesOf(entries: readonly ProcessEntry[]): string {
  if (entries.length === 0) return "processes that the system does not show";
  const names = entries.slice(0, namesMax).map(({ pid, name }) => `${pid} (${name})`);
  const more = entries.length > namesMax ? ` and ${entries.length - namesMax} more` : "";
  return `${entries.length === 1 ? "process" : "processes"} ${names.join(", ")}${more}`;
}

/** The session in which this process started. A guardian leaves it, but its command may stay. */
const firstSession = readProcess(process.pid)?.session;

/**
 * Signals whole groups where possible, because that also reaches a child that is being forked. A session that the
 * command has created contains only its own processes. A group in the first session may contain others.
 */
function signalAll(entries: readonly ProcessEntry[], signal: NodeJS.Signals): void {
  // A process that is just being reaped shows no group.
  const targets = entries.map(({ pid, group, session }) => (session === firstSession || group <= 1 ? pid : -group));
  for (const target of new Set(targets)) kill(target, signal);
}

const isGuardian = ({ pid, session }: ProcessEntry): boolean =>
  pid === session && argumentsOf(pid)[1]?.endsWith("/cli/run/guardian.js") === true;

/** Returns the code of the error: ESRCH if the target has ended, EPERM if it belongs to another user. */
function kill(target: number, signal: NodeJS.Signals | 0): string | undefined {
  try {
    process.kill(target, signal);
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}
