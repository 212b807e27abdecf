// Commands that acquire and release locks without staying connected, and commands that show locks.

import { type Command, Option } from "commander";
import { formatDuration } from "../../client/durations.ts";
import type { DetachedGrant, Ending, Holder, LockInfo, WaiterInfo } from "../../client/index.ts";
import {
  argument,
  type Call,
  durationOf,
  ownerFilter,
  requiredText,
  setAction,
  textOf,
  ticketOf,
  wholeNumber,
} from "../command.ts";
import { withClient } from "../connection.ts";
import { parseDuration } from "../durations.ts";
import { CommandError, exitCodes, usageError } from "../exit.ts";
import { noteCutHolders, writeList } from "../lists.ts";
import { addModeOptions, modeOf, ownerAndMetadata } from "../mode-options.ts";
import { otherLocksOf, otherLocksOfFirst } from "../other-locks.ts";
import { escaped, type Output, printOrRelease, truncated } from "../output.ts";
import { acquireRepeatably } from "./repeatable-acquire.ts";
import { detach, releaseTicket, releaseTicketFiles } from "./tickets.ts";

export function addLockCommands(program: Command): void {
  const acquireCommand = program
    .command("acquire <name...>")
    .description("acquire locks for a script, without waiting or renewal; print the fencing token and lease id")
    .option("--ttl <duration>", "TTL: how long the locks stay held unless released", "30s")
    .option("--delay <duration>", "lock-delay: how long the locks stay unavailable if they are lost", "0")
    .option("--hold-at-least <duration>", "minimum hold: keep the locks unavailable this long, even if released", "0")
    .addOption(
      new Option(
        "--detach <duration>",
        "hold the locks this long for a hand-over to run --ticket, and print only the ticket",
      ).conflicts(["ttl", "delay", "holdAtLeast"]),
    )
    .option(
      "--request-id <id>",
      "make the command repeatable: with the same id, owner and locks, it renews and prints the same grant",
    );
  setAction(addModeOptions(acquireCommand), acquire);
  const releaseCommand = program
    .command("release [name]")
    .usage("[options] (NAME --lease ID --token N | --ticket TICKET | --ticket-file FILE…)")
    .description("release a lock obtained with acquire, or left by a step of a pipeline")
    .option("--lease <id>", "lease id printed by acquire (required with NAME)")
    .option("--token <n>", "fencing token printed by acquire (required with NAME)")
    .addOption(new Option("--ticket <ticket>", "ticket printed by acquire --detach").conflicts(["lease", "token"]))
    .addOption(
      new Option(
        "--ticket-file <file...>",
        "files from run --save-ticket; also succeeds if a file is missing or empty, or its ticket is spent",
      ).conflicts(["lease", "token", "ticket"]),
    )
    .addOption(
      new Option(
        "--exit-code <n>",
        "record a ticket that is still held as a failed run with this exit code, unless the ticket has that of a " +
          "failed step; 0 records nothing",
      ).conflicts(["lease", "token"]),
    );
  setAction(releaseCommand, release);
  setAction(program.command("check <name>").description("show who holds a lock"), check);
  setAction(
    program
      .command("verify <name> <token>")
      .description("check whether a fencing token is current; exit with 11 if it is not"),
    verify,
  );
  const listCommand = program
    .command("ls [prefix]")
    .description("list locks that are held, are delayed or have waiters")
    .option("--owner <name>", "only locks held by this owner, each with that owner's grant")
    .option("--min-age <duration>", "only locks held for at least this long")
    .option("--limit <n>", "maximum number of locks to show", "1000");
  setAction(listCommand, list);
  const waitersCommand = program
    .command("waiters <name>")
    .description("list the requests waiting for a lock, in queue order")
    .option("--limit <n>", "maximum number of requests to show", "1000");
  setAction(waitersCommand, listWaiters);
}

async function acquire(call: Call): Promise<number> {
  const { metadata, ...owner } = ownerAndMetadata(call);
  const mode = modeOf(call);
  const ttlMs = durationOf(call, "ttl", "--ttl");
  const lockDelayMs = durationOf(call, "delay", "--delay");
  const holdAtLeastMs = durationOf(call, "holdAtLeast", "--hold-at-least");
  const locks = call.args.map((_, index) => ({ name: argument(call, index, "the lock name"), ...mode }));
  const terms = { ttlMs, lockDelayMs, holdAtLeastMs, ...(metadata === undefined ? {} : { metadata }) };
  if (call.options.requestId !== undefined) {
    // A failure to print releases nothing: the work of an earlier call may rely on this grant.
    printGrant(call.output, await acquireRepeatably(call, locks, terms));
    return exitCodes.done;
  }
  if (call.options.detach !== undefined) return detach(call, locks);
  await withClient(call.shared, owner, async (client) => {
    const grant = await client.acquireDetached(locks, terms);
    await printOrRelease(
      call.output,
      (output) => printGrant(output, grant),
      () => client.releaseGrant(grant),
    );
  });
  return exitCodes.done;
}

/** One write, because a reader such as `head -1` leaves after the token, and relies on the lock. */
const printGrant = (output: Output, grant: DetachedGrant): void =>
  output.either(grant, () => output.line(`token ${grant.token}\nlease ${grant.leaseId}`));

async function release(call: Call): Promise<undefined> {
  const ticket = ticketOf(call);
  if (ticket !== undefined) return releaseTicket(call, ticket);
  if (typeof call.options.ticketFile === "object") return releaseTicketFiles(call, call.options.ticketFile);
  if (call.args.length === 0) throw usageError("missing required argument 'name'; see lockmgr release --help");
  const name = argument(call, 0, "the lock name");
  const leaseId = wholeNumber(requiredText(call, "lease", "--lease"), "--lease", { min: 1 });
  const token = wholeNumber(requiredText(call, "token", "--token"), "--token", { min: 1 });
  const ending = await withClient(call.shared, {}, (client) => client.releaseGrant({ leaseId, token, name }));
  if (ending !== "released") {
    const message = `${escaped(name)} was not released, because token ${token} no longer holds it`;
    throw new CommandError("NOT_HELD", exitCodes.lost, `${message}: ${endingTexts[ending]}`);
  }
  call.output.either({ released: true }, () => call.output.line(`${escaped(name)} released`));
}

const endingTexts: Readonly<Record<Exclude<Ending, "released">, string>> = {
  expired: "its lease expired",
  revoked: "its lease was revoked",
  forced: "it was force-released",
};

async function check(call: Call): Promise<undefined> {
  const name = argument(call, 0, "the lock name");
  const { output } = call;
  const { lock, others } = await withClient(call.shared, {}, async (client) => {
    const lock = await client.check(name);
    return { lock, others: lock.queueLength === 0 || output.isJson ? [] : await otherLocksOfFirst(client, name) };
  });
  output.either(lock, () => {
    const { holders, delays, queueLength } = lock;
    const state =
      holders.length > 0
        ? output.paint("yellow", "held")
        : delays.length > 0
          ? output.paint("red", "delayed")
          : output.paint("green", "free");
    output.line(`${output.paint("bold", escaped(name))} is ${state}`);
    for (const holder of holders) output.line(`  ${holderLine(holder)}`);
    for (const { remainingMs, owner, token, lockDelayMs } of delays) {
      const why = lockDelayMs > 0 ? `${escaped(owner)} lost it` : `minimum hold of ${escaped(owner)}`;
      output.line(`  unavailable for another ${formatDuration(remainingMs)}: ${why} (token ${token})`);
    }
    if (lock.limit > 0) output.line(`  limit ${lock.limit}`);
    if (queueLength > 0) output.line(`  ${queueLength} waiting`);
    if (others.length > 0) output.line(`  the first request also needs ${escaped(others.join(", "))}`);
  });
  noteCutHolders(output, [lock]);
}

function holderLine(holder: Holder): string {
  const parts = [
    `by ${escaped(holder.owner)}`,
    modeText(holder),
    `token ${holder.token}`,
    `lease ${holder.leaseId}`,
    `held for ${formatDuration(ageMs(holder))}`,
    `lease expires in ${formatDuration(holder.remainingMs)}`,
  ];
  if (holder.detached) parts.push("detached");
  if (holder.metadata !== "") parts.push(`"${truncated(escaped(holder.metadata), 80)}"`);
  if (holder.yielding !== null) parts.push(`asked to release it: ${escaped(holder.yielding.reason)}`);
  if (holder.principal !== undefined) parts.push(`principal ${escaped(holder.principal)}`);
  return parts.join(", ");
}

const modeText = ({ mode, permits }: Holder): string =>
  mode === "semaphore" ? `${permits} ${permits === 1 ? "permit" : "permits"}` : mode;

/** Compares the clocks of two machines, so it is only for display. */
const ageMs = ({ grantedAt }: Holder): number => Date.now() - grantedAt.getTime();

async function verify(call: Call): Promise<number> {
  const name = argument(call, 0, "the lock name");
  const token = wholeNumber(argument(call, 1, "the token"), "the token");
  const verdict = await withClient(call.shared, {}, (client) => client.verify(name, token));
  call.output.either(verdict, () =>
    call.output.line(`token ${token} is ${verdict.current ? "current" : "not current"} for ${escaped(name)}`),
  );
  return verdict.current ? exitCodes.done : exitCodes.notAcquired;
}

async function list(call: Call): Promise<undefined> {
  const minAge = textOf(call, "minAge");
  const filter = {
    prefix: call.args[0] ?? "",
    ...ownerFilter(call),
    ...(minAge === "" ? {} : { minAgeMs: parseDuration(minAge, "--min-age") }),
  };
  const locks = await writeList(call, {
    what: "locks",
    fetch: (client, limit) => client.list({ ...filter, limit }),
    head: lockHead,
    rowOf: (lock) => lockRow(lock, filter.owner),
    principalOf: (lock) => shownHolder(lock, filter.owner)?.principal,
  });
  noteCutHolders(call.output, locks);
}

const lockHead = ["NAME", "HOLDER", "MODE", "TOKEN", "HELD FOR", "EXPIRES IN", "WAITING"];

/** The oldest grant, or the oldest of this owner. Its token may be copied into `force-release`. */
const shownHolder = ({ holders }: LockInfo, owner: string | undefined): Holder | undefined =>
  holders.find((each) => owner === undefined || each.owner === owner);

function lockRow(lock: LockInfo, owner: string | undefined): string[] {
  const { name, holders, delays, queueLength } = lock;
  const holder = shownHolder(lock, owner);
  const others = holders.filter((each) => each !== holder);
  const waiting = queueLength === 0 ? "" : String(queueLength);
  // The service has cut the list of holders before this owner's grant.
  if (holder === undefined && owner !== undefined)
    return [escaped(name), `${truncated(escaped(owner), 40)} +${others.length}`, "", "", "", "", waiting];
  if (holder === undefined) {
    const [delay] = delays;
    const remaining = delay === undefined ? "" : formatDuration(delay.remainingMs);
    return [escaped(name), delay === undefined ? "" : "(delayed)", "", "", "", remaining, waiting];
  }
  const more = others.length === 0 ? "" : ` +${others.length}`;
  const detached = holders.filter((each) => each.detached).length;
  const mark = detached === 0 ? "" : others.length === 0 ? " (detached)" : ` (${detached} detached)`;
  return [
    escaped(name),
    `${truncated(escaped(holder.owner), 40)}${more}${mark}`,
    modeText(holder),
    String(holder.token),
    formatDuration(ageMs(holder)),
    formatDuration(holder.remainingMs),
    waiting,
  ];
}

async function listWaiters(call: Call): Promise<undefined> {
  const name = argument(call, 0, "the lock name");
  await writeList(call, {
    what: "requests",
    fetch: (client, limit) => client.waiters(name, { limit }),
    head: ["#", "OWNER", "MODE", "LEASE", "PRIORITY", "WAITED", "ESTIMATE", "REQUEST"],
    optional: { title: "ALSO NEEDS", cellOf: (waiter) => otherLocksOf(waiter, name).join(", ") },
    rowOf: (waiter) => waiterRow(waiter, name),
    principalOf: ({ principal }) => principal,
  });
}

function waiterRow(waiter: WaiterInfo, name: string): string[] {
  const { position, owner, demands, leaseId, priority, askedAt, estimateMs, request } = waiter;
  const demand = demands.find(({ lock }) => lock === name);
  const mode =
    demand === undefined ? "" : demand.mode === "semaphore" ? `${demand.permits} of ${demand.limit}` : demand.mode;
  const waited = formatDuration(Date.now() - askedAt.getTime());
  const estimate = estimateMs === null ? "" : `in ${formatDuration(estimateMs)}`;
  return [
    String(position),
    truncated(escaped(owner), 40),
    mode,
    String(leaseId),
    String(priority),
    waited,
    estimate,
    request,
  ];
}
