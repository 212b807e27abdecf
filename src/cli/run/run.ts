// `lockmgr run`: holds a lock while a command runs, and releases it when no process that the command has started is
// left. If the lock is about to be lost, the command is stopped before another client can get the lock. The guardian
// does that even if this process cannot. A step of a pipeline passes the lock on instead of releasing it.

import { connect } from "../../client/connect.ts";
import type { Client, ConnectOptions, Lock, ModeOptions, Wanted, YieldAsked } from "../../client/index.ts";
import { argument, type Call, durationOf, textOf, ticketOf, waitOf } from "../command.ts";
import { connectArguments } from "../connection.ts";
import { optionDuration } from "../durations.ts";
import { CommandError, exitCodes, signalBase, ttlMsMaxIn, usageError } from "../exit.ts";
import { modeOf, ownerAndMetadata } from "../mode-options.ts";
import { escaped } from "../output.ts";
import { catchInterrupts, type EndingSignal, type Interrupts, signalNumbers } from "../signals.ts";
import type { StepTicket } from "../ticket-file.ts";
import { heartbeatMs, isTtlLongEnough, marginMs, nowNs, reserveMs, toNs, ttlMsMin } from "./deadline.ts";
import { commandEndOf, type Ending, exitCodeOf } from "./ending.ts";
import { checkSurroundings, type GuardianLink, interruptingSignals, startGuardian } from "./guardian-link.ts";
import { untilRenewed } from "./late-grant.ts";
import { enclosingRuns, parentsVariable, runContext } from "./nesting.ts";
import {
  beginStep,
  hasEndedByItself,
  holderOfTicket,
  type NextStep,
  nextStepOf,
  passOn,
  patienceMsOf,
  resultOfStep,
  stepTtlMs,
  stoppedStep,
  stopSignalOf,
} from "./pipeline.ts";
import { releaseWithResult } from "./result.ts";
import { becomeSubreaper } from "./subreaper.ts";
import { reportWaiting } from "./waiting.ts";

interface Plan {
  readonly name: string;
  /** The further locks, which are granted together with `name`. */
  readonly others: readonly string[];
  readonly command: readonly string[];
  readonly mode: ModeOptions;
  /** Undefined if no option sets it. */
  readonly owner: string | undefined;
  readonly metadata: string | undefined;
  readonly ticket: StepTicket | undefined;
  /** Null if the run ends with a release. */
  readonly next: NextStep | null;
  readonly isStandby: boolean;
  readonly waitMs: number;
  readonly ttlMs: number;
  readonly graceMs: number;
  readonly delayMs: number;
  readonly holdAtLeastMs: number;
  readonly holdAtMostMs: number | null;
  readonly leavesDaemons: boolean;
  readonly signalsCommandFirst: boolean;
}

const isStep = ({ ticket, next }: Pick<Plan, "ticket" | "next">): boolean => ticket !== undefined || next !== null;

const locksOf = ({ name, others, mode }: Plan): Wanted[] => [name, ...others].map((each) => ({ name: each, ...mode }));

export async function run(call: Call): Promise<number> {
  const given = planOf(call);
  let isStarted = false;
  let isClosing = false;
  // Closing names the locks that are left behind. `run` has its own messages for the other warnings.
  const warn = (text: string) => isClosing && call.output.note(text.replace(/^lockmgr: /, ""));
  const onLingering = (names: string) =>
    call.output.note(
      "the command has ended, but processes that it started still run: " +
        `holding the lock until they end: ${escaped(names)} ` +
        "(--leave-daemons leaves those in a session of their own, if the command ends by itself)",
    );
  checkSurroundings();
  const received = new Set<EndingSignal>();
  const interrupts = catchInterrupts(interruptingSignals(), (signal) => {
    received.add(signal);
    if (isStarted) guardian.forward(signal);
  });
  // The thread of the client and the guardian start side by side. The thread takes longer, so it comes first.
  const connecting = connectFor(call, given, { signal: interrupts.signal, logger: { warn } });
  const guardian = startGuardian(given.graceMs, onLingering, becomeSubreaper());
  // The command would continue without renewals, until the guardian stops it.
  if (!guardian.sharesTerminal) {
    process.on("SIGTSTP", () => call.output.note("ignoring SIGTSTP (Ctrl-Z): a suspended process would lose the lock"));
  }
  let client: Client | null = null;
  try {
    let plan: Plan;
    try {
      ({ client, plan } = await connecting);
    } finally {
      await guardian.ready;
    }
    const lock = await acquire(call, plan, client, interrupts);
    isStarted = true;
    if (plan.next !== null) await beginStep(lock, plan.next);
    const ending = await hold(call, plan, client, lock, guardian);
    return await finish(call, plan, client, lock, { ending, received });
  } catch (error) {
    const first = interrupts.first();
    if (!isStarted && first !== null) return signalBase + signalNumbers[first];
    throw error;
  } finally {
    guardian.disconnect();
    isClosing = true;
    await client?.close();
  }
}

/** Opens the lease of the run. The returned plan has what a step takes from its ticket and from the cluster. */
async function connectFor(call: Call, given: Plan, options: ConnectOptions): Promise<{ client: Client; plan: Plan }> {
  const inherited =
    given.ticket === undefined || (given.owner !== undefined && given.metadata !== undefined)
      ? null
      : await holderOfTicket(call, given.name, given.ticket, options.signal);
  const [owner, metadata] = [given.owner ?? inherited?.owner, given.metadata ?? inherited?.metadata];
  const open = async (plan: Plan) => ({
    plan: { ...plan, owner, metadata },
    client: await connect(
      ...connectArguments(call.shared, {
        ...options,
        ttlMs: plan.ttlMs,
        reserveMs: reserveMs(plan.ttlMs, plan.graceMs),
        ...(isStep(plan) && { requestTimeoutMs: patienceMsOf(plan.ttlMs) }),
        ...(owner !== undefined && { owner }),
      }),
    ),
  });
  try {
    return await open(given);
  } catch (error) {
    const ttlMsMax = ttlMsMaxIn(error);
    if (ttlMsMax === null || !isStep(given) || call.options.ttl !== undefined) throw error;
    call.output.note(`using --ttl ${optionDuration(ttlMsMax)}, because the node has LEASE_MAX_TTL_MS=${ttlMsMax}`);
    return open(planOf(call, ttlMsMax));
  }
}

/** Passes the lock on or releases it, and resolves with the exit code. */
async function finish(
  call: Call,
  plan: Plan,
  client: Client,
  lock: Lock,
  { ending, received }: { readonly ending: Ending; readonly received: ReadonlySet<EndingSignal> },
): Promise<number> {
  const { ticket: taken, next } = plan;
  const wasTaken = lock.lossReason === "forced" || lock.lossReason === "revoked";
  const end = commandEndOf(plan, ending, lock);
  const stopSignal = () => stopSignalOf(ending, received);
  // Outside a pipeline, a command that handles a signal decides its own result.
  const signal = isStep(plan) ? await stopSignal() : undefined;
  if (next !== null && signal === undefined && !wasTaken && hasEndedByItself(ending)) {
    await passOn(client, lock, { locks: locksOf(plan), next, taken, end, stopSignal });
    return exitCodeOf(plan, ending, { lock, wasTaken });
  }
  const timeoutMs = isStep(plan) && signal === undefined ? patienceMsOf(plan.ttlMs) : undefined;
  const isRecorded = await releaseWithResult(lock, resultOfStep(end, signal, taken), timeoutMs);
  // If this throws, its error is all that a program with --json expects.
  const exitCode = exitCodeOf(plan, ending, { lock, wasTaken });
  if (next !== null && signal !== undefined) throw stoppedStep(signal, exitCode);
  if (!isRecorded) {
    call.output.note(`the history of ${plan.name} may lack the result of this run: the service has not confirmed it`);
  }
  return exitCode;
}

function planOf(call: Call, ttlMsOfStep = stepTtlMs): Plan {
  const command = call.args.slice(1);
  // In `run -n NAME -- COMMAND`, as for flock, -n takes the name as its value.
  if (/\D/.test(textOf(call, "permits"))) {
    throw usageError(
      `-n takes a number of permits, not "${textOf(call, "permits").slice(0, 40)}"; to not wait, use -w 0`,
    );
  }
  if (command.length === 0) throw usageError("no command to run: lockmgr run NAME -- COMMAND [ARG…]");
  const holdAtLeastMs = durationOf(call, "holdAtLeast", "--hold-at-least");
  const step = { ticket: ticketOf(call), next: nextStepOf(call) };
  const ttlMsDefault = isStep(step) ? ttlMsOfStep : 10_000;
  const plan = {
    name: argument(call, 0, "the lock name"),
    others: typeof call.options.lock === "object" ? call.options.lock : [],
    command,
    mode: modeOf(call),
    owner: ownerAndMetadata(call).owner,
    // With an empty value, a step drops the metadata of its ticket.
    metadata: call.options.metadata === undefined ? undefined : textOf(call, "metadata"),
    ...step,
    isStandby: call.options.standby === true,
    holdAtLeastMs,
    holdAtMostMs: call.options.holdAtMost === undefined ? null : durationOf(call, "holdAtMost", "--hold-at-most"),
    waitMs: holdAtLeastMs > 0 && call.options.wait === undefined ? 0 : waitOf(call),
    ttlMs: call.options.ttl === undefined ? ttlMsDefault : durationOf(call, "ttl", "--ttl"),
    graceMs: durationOf(call, "grace", "--grace"),
    delayMs: durationOf(call, "delay", "--delay"),
    leavesDaemons: call.options.leaveDaemons === true,
    signalsCommandFirst: call.options.forwardTo === "command",
  };
  if (plan.others.includes("")) throw usageError("--lock must not be empty");
  const conflict = plan.isStandby ? standbyConflictIn(plan) : null;
  if (conflict !== null) throw usageError(`--standby cannot be combined with ${conflict}`);
  if (holdAtLeastMs > 0 && plan.waitMs > 0) {
    throw usageError(
      "--hold-at-least cannot be combined with -w/--wait: a host that waits would run the command again",
    );
  }
  if (plan.holdAtMostMs !== null && plan.holdAtMostMs < holdAtLeastMs) {
    throw usageError(
      `--hold-at-most ${textOf(call, "holdAtMost")} must not be below --hold-at-least ${textOf(call, "holdAtLeast")}`,
    );
  }
  if (!isTtlLongEnough(plan.ttlMs, plan.graceMs)) {
    const [least, grace] = [optionDuration(ttlMsMin(plan.graceMs)), optionDuration(plan.graceMs)];
    throw usageError(
      `--ttl ${optionDuration(plan.ttlMs)} is too short for --grace ${grace}: ` +
        `the command might still run when others get the lock; use --ttl ${least} or more, or a shorter --grace`,
    );
  }
  return plan;
}

/** The option that a candidate in an election cannot have, and why. */
function standbyConflictIn({ mode, others, ticket, holdAtLeastMs, waitMs }: Plan): string | null {
  const [oneLock, noWait] = ["a standby waits for one exclusive lock", "that option never waits for the lock"];
  if (mode.mode === "shared") return `--shared: ${oneLock}`;
  if (mode.mode === "semaphore") return `-n or --limit: ${oneLock}`;
  if (others.length > 0) return `--lock: ${oneLock}`;
  if (ticket !== undefined) return `--ticket: ${noWait}`;
  if (holdAtLeastMs > 0) return `--hold-at-least: ${noWait}`;
  return waitMs === 0 ? `-w/--wait 0: ${noWait}` : null;
}

async function acquire(call: Call, plan: Plan, client: Client, interrupts: Interrupts): Promise<Lock> {
  const { metadata = "" } = plan;
  const names = [plan.name, ...plan.others];
  const waiting = reportWaiting(call.output, client, names.join(", "));
  const options = {
    context: runContext,
    within: enclosingRuns(client.clusterUid),
    waitMs: plan.waitMs,
    lockDelayMs: plan.delayMs,
    signal: interrupts.signal,
    onQueued: waiting.onQueued,
    onPositionLost: () =>
      call.output.note(`lost the position in the queue for ${names.join(", ")}: later requests may run first`),
  };
  // An election is the exclusive lock of the same name, so a standby and a plain run exclude each other.
  const acquiring = plan.isStandby
    ? client.elect(plan.name, { ...options, value: metadata }).then(({ lock }) => lock)
    : client.acquireMany(locksOf(plan), {
        ...options,
        metadata,
        ...(plan.ticket !== undefined && { ticket: plan.ticket.ticket }),
        holdAtLeastMs: plan.holdAtLeastMs,
      });
  const lock = await acquiring.finally(waiting.end);
  await untilRenewed(lock, plan, interrupts.signal);
  // The signal arrived at the same time as the grant.
  const signal = interrupts.first();
  if (signal !== null) {
    // The ticket is spent, so no cleanup can record the failure of this step.
    await (plan.ticket === undefined ? lock.release() : releaseWithResult(lock, { signal }));
    throw new CommandError("ABORTED", exitCodes.notAcquired, "interrupted");
  }
  const hasExpired = lock.lossReason === "expired" || lock.lossReason === "unreachable";
  if (!hasExpired || plan.waitMs !== Number.POSITIVE_INFINITY || plan.ticket !== undefined) return lock;
  // The command has not started, and the run may wait for ever.
  await lock.release();
  options.onPositionLost();
  return acquire(call, plan, client, interrupts);
}

/** Runs the command. Resolves when none of its processes runs any more, or the lock is lost and some survive. */
async function hold(
  call: Call,
  { command, name, ttlMs, graceMs, delayMs, holdAtMostMs, leavesDaemons, signalsCommandFirst }: Plan,
  client: Client,
  lock: Lock,
  guardian: GuardianLink,
): Promise<Ending> {
  const deadlineNs = () => nowNs() + toNs(lock.remainingMs);
  const margin = marginMs(ttlMs);
  const env = Object.entries(process.env).filter((entry): entry is [string, string] => entry[1] !== undefined);
  guardian.start({
    command,
    env: {
      ...Object.fromEntries(env),
      LOCK_NAME: name,
      LOCK_TOKEN: String(lock.token),
      LOCK_PARENTS: parentsVariable(lock.leaseId, client.clusterUid),
    },
    deadlineNs: String(deadlineNs()),
    marginMs: margin,
    graceMs,
    leavesDaemons,
    signalsCommandFirst,
  });
  const heartbeat = setInterval(() => {
    if (lock.state !== "lost") guardian.setDeadline(deadlineNs());
  }, heartbeatMs(ttlMs));
  let survivors: string | null = null;
  const lost = Promise.withResolvers<void>();
  const abandoned = guardian.survivors.then(async (names) => {
    survivors = names;
    if (!lock.signal.aborted) call.output.note(`cannot stop ${escaped(names)}: waiting as long as the lock is held`);
    await lost.promise;
    return { type: "abandoned" } as const;
  });
  // A release with the token of this grant starts no lock delay, and the news of a loss can arrive late.
  const fitGraceIntoDelay = async () => {
    const { delays } = await client.check(name);
    const remainingMs = delays.find(({ token }) => token === lock.token)?.remainingMs ?? 0;
    guardian.terminate(Math.min(graceMs, remainingMs - Math.min(margin, remainingMs / 2)));
  };
  const onLost = () => {
    const isTaken = lock.lossReason === "forced" || lock.lossReason === "revoked";
    // A lock that was taken can go to another client at once, unless there is a lock delay. A lock that expired is
    // still free, and the guardian should have stopped the command already; if not, this is the last chance.
    if (isTaken) guardian.terminate(Math.min(graceMs, delayMs));
    else guardian.kill();
    // Without a response, the delay that was requested is the best knowledge.
    if (isTaken && delayMs > 0) fitGraceIntoDelay().catch(() => undefined);
    lost.resolve();
  };
  lock.signal.addEventListener("abort", onLost);
  if (lock.signal.aborted) onLost();
  let stopCause: string | null = null;
  let wasHeldTooLong = false;
  // Not the option of the SDK, which would release the lock even if a process of the command cannot be stopped.
  const onHeldTooLong = () => {
    wasHeldTooLong = stopCause === null && !lock.signal.aborted;
    stopCause ??= `${escaped(name)} was held for longer than --hold-at-most ${textOf(call, "holdAtMost")}`;
    guardian.terminate(graceMs);
  };
  const longestHold = holdAtMostMs === null ? undefined : setTimeout(onHeldTooLong, holdAtMostMs);
  // The event does not say whether the service releases the lock by force when the grace period ends. So the command is
  // killed early, unless a check shows that the request is not forced. The guardian cannot take back an early end.
  const endBeforeForce = async (asked: YieldAsked) => {
    const earlyMs = asked.graceMs - Math.min(margin, asked.graceMs / 10);
    const killAtMs = performance.now() + earlyMs;
    const endEarly = () => guardian.terminate(Math.max(0, killAtMs - performance.now()));
    const unanswered = setTimeout(endEarly, earlyMs).unref();
    const status = await client.check(asked.lock).catch(() => null);
    clearTimeout(unanswered);
    if (status?.holders.find(({ token }) => token === lock.token)?.yielding?.force !== false) endEarly();
  };
  const stopListening = lock.on("yield", (asked: YieldAsked) => {
    call.output.note(
      `stopping the command, because the release of ${escaped(asked.lock)} was requested: ${escaped(asked.reason)}`,
    );
    stopCause ??= `${escaped(name)} was released on request`;
    // A request that names no grace period has 0. If it is forced, the loss of the lock follows immediately.
    guardian.terminate(asked.graceMs || graceMs);
    if (asked.graceMs > 0) void endBeforeForce(asked);
  });
  try {
    const outcome = await Promise.race([guardian.outcome, abandoned]);
    const { connectionError } = client;
    return { outcome, stopCause, wasHeldTooLong, survivors, blindSpot: guardian.blindSpot(), connectionError };
  } finally {
    clearInterval(heartbeat);
    clearTimeout(longestHold);
    stopListening();
    lock.signal.removeEventListener("abort", onLost);
  }
}
