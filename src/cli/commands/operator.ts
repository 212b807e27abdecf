// Commands for operators: leases, waiting requests, and locks that are stuck.

import type { Command } from "commander";
import { formatDuration } from "../../client/durations.ts";
import type { LockInfo } from "../../client/index.ts";
import {
  argument,
  type Call,
  durationOf,
  ownerFilter,
  requiredText,
  setAction,
  textOf,
  wholeNumber,
} from "../command.ts";
import { withClient } from "../connection.ts";
import { CommandError, exitCodes, failureOf } from "../exit.ts";
import { noteCutTokens, writeList } from "../lists.ts";
import { escaped, truncated } from "../output.ts";

const yieldHelp = `
lockmgr run sends SIGTERM to its command immediately, and SIGKILL after the grace period.
A holder that uses a client library reacts only if it listens for the request.

lockmgr acquire, lockmgr elect, and HTTP clients that do not watch the lock do not react. The request for an unclaimed
ticket goes to the job that claims it. During a minimum hold after a release, there is no holder to ask, so the command
exits with 11; use force-release instead.`;

export function addOperatorCommands(program: Command): void {
  const lease = program.command("lease").description("list and revoke leases");
  const listCommand = lease
    .command("ls")
    .description("list the active leases")
    .option("--owner <name>", "only this owner's leases")
    .option("--principal <name>", "only this principal's leases")
    .option("--most-locks", "list the leases with the most locks first")
    .option("--limit <n>", "maximum number of leases to show", "1000");
  setAction(listCommand, listLeases);
  setAction(
    lease
      .command("revoke <id> [more...]")
      .description("revoke leases, which releases their locks and cancels their waiting requests")
      .addHelpText(
        "after",
        "\nIf one of several leases does not exist, the command revokes the others and exits with 11.",
      ),
    revokeLeases,
  );
  setAction(
    program
      .command("cancel <request>")
      .description("cancel a waiting request by its id (the REQUEST column of lockmgr waiters)"),
    async (call) => {
      const request = argument(call, 0, "the request");
      await withClient(call.shared, {}, (client) => client.cancelWait(request));
      call.output.either({ cancelled: request }, () =>
        call.output.line(`request ${escaped(request)} is no longer waiting`),
      );
    },
  );
  const forceCommand = program
    .command("force-release <name>")
    .description("release a lock immediately, without its holders' consent; a lock-delay still applies")
    .addHelpText("after", "\nThis ends the whole grant, with all locks that were acquired in the same request.")
    .option("--reason <text>", "reason to record and show to the holders (required)")
    .option("--token <n>", "only the grant with this fencing token");
  setAction(forceCommand, forceRelease);
  const yieldCommand = program
    .command("yield <name>")
    .description("ask a lock's holders to release it; stops a lockmgr run immediately")
    .addHelpText("after", yieldHelp)
    .option("--reason <text>", "reason to show to the holders (required)")
    .option(
      "--grace <duration>",
      "grace period: how long the holders have to release the lock; with 0, lockmgr run uses its own --grace",
      "0",
    )
    .option("--force", "force-release the lock when the grace period ends")
    .option("--token <n>", "only the grant with this fencing token");
  setAction(yieldCommand, askYield);
}

async function listLeases(call: Call): Promise<undefined> {
  const filter = ownerFilter(call);
  const principal = textOf(call, "principal") || null;
  const isSorted = call.options.mostLocks === true;
  await writeList(call, {
    what: "leases",
    fetch: async (client, limit) => {
      const needed = principal !== null || isSorted ? Number.MAX_SAFE_INTEGER : limit;
      const all = await client.leases({ limit: needed, ...filter });
      if (isSorted) all.sort((first, second) => second.locks - first.locks);
      return all.filter((lease) => principal === null || lease.principal === principal);
    },
    head: ["LEASE", "OWNER", "TTL", "EXPIRES IN", "LOCKS", "WAITING", "METADATA"],
    rowOf: (lease) => [
      String(lease.leaseId),
      truncated(escaped(lease.owner), 40),
      formatDuration(lease.ttlMs),
      formatDuration(lease.remainingMs),
      String(lease.locks),
      String(lease.waiting),
      truncated(escaped(lease.metadata), 60),
    ],
    principalOf: ({ principal }) => principal,
  });
}

/** A lease that has ended since it was listed does not keep the others from being revoked. */
async function revokeLeases({ args, shared, output }: Call): Promise<undefined> {
  const leaseIds = new Set(args.map((text) => wholeNumber(text, "the lease id", { min: 1 })));
  const missing: number[] = [];
  await withClient(shared, {}, async (client) => {
    for (const leaseId of leaseIds) {
      try {
        const locks = await client.revokeLease(leaseId);
        output.either({ revoked: true, locks }, () =>
          output.line(`lease ${leaseId} revoked, ${locks} ${locks === 1 ? "lock" : "locks"} released`),
        );
      } catch (error) {
        if (leaseIds.size === 1 || failureOf(error).code !== "NOT_FOUND") throw error;
        missing.push(leaseId);
      }
    }
  });
  if (missing.length === 0) return;
  throw new CommandError("NOT_FOUND", exitCodes.notAcquired, `these leases do not exist: ${missing.join(", ")}`);
}

const tokenOf = (call: Call): { readonly token?: number } =>
  call.options.token === undefined ? {} : { token: wholeNumber(textOf(call, "token"), "--token", { min: 1 }) };

async function forceRelease(call: Call): Promise<undefined> {
  const name = argument(call, 0, "the lock name");
  const reason = requiredText(call, "reason", "--reason");
  const options = { reason, ...tokenOf(call) };
  const tokens = await withClient(call.shared, {}, (client) => client.forceRelease(name, options));
  if (tokens.length === 0) throw notHeld(name, options);
  call.output.either({ tokens }, () => call.output.line(`${escaped(name)} force-released (${tokenList(tokens)})`));
  noteCutTokens(call.output, tokens);
}

async function askYield(call: Call): Promise<undefined> {
  const name = argument(call, 0, "the lock name");
  const reason = requiredText(call, "reason", "--reason");
  const graceMs = durationOf(call, "grace", "--grace");
  const options = { reason, graceMs, force: call.options.force === true, ...tokenOf(call) };
  // The response has only tokens. The lock is read first, because a forced request can end its grants immediately.
  const [lock, tokens] = await withClient(
    call.shared,
    {},
    async (client) => [await client.check(name), await client.askYield(name, options)] as const,
  );
  if (tokens.length === 0) throw notHeld(name, options, minimumHoldText(lock, options));
  call.output.either({ tokens }, () => {
    for (const line of yieldLines(lock, tokens, options.force)) call.output.line(line);
  });
  noteCutTokens(call.output, tokens);
}

function minimumHoldText({ delays }: LockInfo, { token }: { readonly token?: number }): string {
  const hold = delays.find((delay) => delay.lockDelayMs === 0 && (token === undefined || delay.token === token));
  if (hold === undefined) return "";
  const remaining = formatDuration(hold.remainingMs);
  return `, so there is no holder to ask; its minimum hold lasts another ${remaining}, unless you use force-release`;
}

/** No process holds an unclaimed ticket. The service keeps the request for the one that takes the lock over. */
function yieldLines({ holders }: LockInfo, tokens: readonly number[], isForced: boolean): string[] {
  const detached = new Set(holders.filter((holder) => holder.detached).map(({ token }) => token));
  const asked = tokens.filter((token) => !detached.has(token));
  const tickets = tokens.filter((token) => detached.has(token));
  const remedy = isForced
    ? "the lock is force-released after the grace period"
    : "use force-release to free the lock now";
  const ofHolders = `asked the ${asked.length === 1 ? "holder" : "holders"} to release it (${tokenList(asked)})`;
  const ofTickets =
    `an unclaimed ticket has no holder to ask (${tokenList(tickets)}): ` +
    `the request is kept for the job that claims it; ${remedy}`;
  return [...(asked.length > 0 ? [ofHolders] : []), ...(tickets.length > 0 ? [ofTickets] : [])];
}

const tokenList = (tokens: readonly number[]): string =>
  `${tokens.length === 1 ? "token" : "tokens"} ${tokens.join(", ")}`;

const notHeld = (name: string, { token }: { readonly token?: number }, more = ""): CommandError =>
  new CommandError(
    "NOT_HELD",
    exitCodes.notAcquired,
    `${escaped(name)} is not held${token === undefined ? "" : ` with token ${token}`}${more}`,
  );
