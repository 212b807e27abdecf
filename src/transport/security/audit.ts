// Logs who did what to whose locks: one line for each refusal and each management operation, and with AUDIT=writes also
// for every other change. A client can send any number of requests without an effect, so each principal has a limit for
// their lines.
//
// A request with an unknown lease, or with that of another principal, counts as refused. A line has `owner`, `lease`
// and `token` if the request or its response has them, and `holder` has the same fields for the holder that blocks it.
// For a revoked token, `formerPrincipal` names the principal that had it, but the client is told only that it is
// unknown. All clients without valid credentials share one limit.

import type { Logger } from "pino";
import { isSuccess, isWrite, type Operation, outcomeName, type Result } from "../../actors/formats/operations.ts";
import type { Settings } from "../../config/settings.ts";
import { limitLines, withOwnLevel } from "../../host/logger.ts";
import { remoteAuthorityOf } from "../../system/hosts.ts";
import type { Caller } from "./access.ts";
import type { DroppedTokens } from "./dropped-tokens.ts";
import { isManagement, locksOf } from "./rights.ts";

export interface Audit {
  /** Logs a call that was refused before it had an operation, or that has none. */
  readonly call: (caller: Caller, name: string, about: { readonly outcome: string }) => void;
  /** A text instead of a result is the reason for a rejection. */
  readonly operation: (caller: Caller, operation: Operation, result: Result | string) => void;
  /** Whether an operation with this result is logged. */
  readonly includes: (operation: Operation, result: Result) => boolean;
  /** The lines of each principal that were written, and left out. */
  readonly inspect: () => Readonly<Record<string, number>>;
}

/** The fields that identify what an operation affects. */
const logged: ReadonlySet<string> = new Set(["lease", "token", "request", "prefix", "reason", "node"]);

/** How many lines about requests without an effect a principal may cause at once, and then in each second. */
export const burstLines = 100;
export const linesPerSecond = 10;

/** The outcomes of calls that have changed or copied something. */
const effective: ReadonlySet<string> = new Set(["begun", "done"]);

/** The lines of one principal. */
interface Lines {
  available: number;
  written: number;
  leftOut: number;
  /** How many of `leftOut` no line has reported yet. */
  unreported: number;
  isTimerSet: boolean;
}

/** LOG_LEVEL does not suppress an audit, unless it is "silent" at the start. */
export const auditLog = (log: Logger): Logger => withOwnLevel(log, log.level === "silent" ? "silent" : "info");

interface AuditOptions {
  readonly formerPrincipalOf?: DroppedTokens["formerPrincipalOf"] | undefined;
  /** Replaced in tests. */
  readonly afterSecond?: (run: () => void) => unknown;
}

export function newAudit(
  level: Settings["audit"],
  log: Logger,
  { formerPrincipalOf, afterSecond = (run) => setTimeout(run, 1_000).unref() }: AuditOptions = {},
): Audit {
  const output = auditLog(log);
  const writeStranger = limitLines(output);
  /** By principal; "" without an access file. */
  const principals = new Map<string, Lines>();

  const refillLater = (name: string, lines: Lines): void => {
    if (lines.isTimerSet || lines.available === burstLines) return;
    lines.isTimerSet = true;
    afterSecond(() => {
      const leftOut = lines.unreported;
      if (leftOut > 0) output.warn({ ...(name !== "" && { principal: name }), leftOut }, "audit");
      lines.unreported = 0;
      lines.available = Math.min(burstLines, lines.available + linesPerSecond);
      lines.isTimerSet = false;
      refillLater(name, lines);
    });
  };
  /** Counts a line. Returns whether it is written. */
  const admit = (name: string, hasEffect: boolean): boolean => {
    const lines = principals.get(name) ?? {
      available: burstLines,
      written: 0,
      leftOut: 0,
      unreported: 0,
      isTimerSet: false,
    };
    principals.set(name, lines);
    if (!hasEffect && lines.available === 0) {
      lines.leftOut += 1;
      lines.unreported += 1;
      return false;
    }
    lines.written += 1;
    if (!hasEffect) lines.available -= 1;
    refillLater(name, lines);
    return true;
  };
  const write = (caller: Caller, operation: string, about: object, hasEffect: boolean): void => {
    if (level === "off") return;
    const { identity, problem, socket, authorization } = caller;
    const address = remoteAuthorityOf(socket);
    if (problem !== null) {
      const formerPrincipal = formerPrincipalOf?.(authorization);
      return writeStranger({ problem, formerPrincipal, address, operation, ...about }, "audit");
    }
    if (!admit(identity?.name ?? "", hasEffect)) return;
    const proof = authorization === undefined ? "certificate" : "token";
    const who = identity === null ? {} : { principal: identity.name, proof };
    output.info({ ...who, address, operation, ...about }, "audit");
  };
  return {
    call: (caller, name, about) => write(caller, name, about, effective.has(about.outcome)),
    operation: (caller, operation, result) => {
      const about = Object.entries(operation).filter(([name]) => logged.has(name));
      const lease = "under" in operation && "lease" in operation.under ? operation.under : {};
      const isRejected = typeof result === "string";
      const details = {
        locks: locksOf(operation),
        ...lease,
        ...Object.fromEntries(about),
        ...("owner" in operation && isWrite(operation) && operation.owner !== "" && { owner: operation.owner }),
        ...(operation.type === "release" && operation.grant),
        ...("ticket" in operation && operation.ticket && { ticketToken: operation.ticket.token }),
        ...(!isRejected && namedBy(result)),
        outcome: isRejected ? result : outcomeName(result),
      };
      write(caller, operation.type, details, !isRejected && mayHaveEffect(result));
    },
    inspect: () =>
      Object.fromEntries(
        [...principals]
          .filter(([name]) => name !== "")
          .flatMap(([name, { written, leftOut }]) => [
            [`auditLines:${name}`, written],
            [`auditLinesLeftOut:${name}`, leftOut],
          ]),
      ),
    includes: (operation, result) =>
      level !== "off" &&
      (result.type === "forbidden" ||
        result.type === "ticketOfAnother" ||
        result.type === "quota" ||
        result.type === "rateLimited" ||
        // For a principal, the leases of others do not exist.
        (result.type === "leaseUnknown" && "by" in operation) ||
        isManagement(operation) ||
        (level === "writes" && isWrite(operation))),
  };
}

/** The lease and the grants that a result names, and the holder that has blocked the request. */
function namedBy(result: Result): object {
  const holder = "blocker" in result ? result.blocker.holder : "holder" in result ? result.holder : null;
  return {
    ...("lease" in result && { lease: result.lease }),
    ...("token" in result && result.token !== null && { token: result.token }),
    ...("tokens" in result && { tokens: result.tokens }),
    ...(holder !== null && { holder: { owner: holder.owner, lease: holder.lease, token: holder.token } }),
  };
}

/** Whether the line must never be left out. */
function mayHaveEffect(result: Result): boolean {
  if (result.type === "refused") return result.refusal === "unknown-outcome";
  // The outcome does not say whether a wait has ended.
  if (result.type === "cancelled") return result.token !== null;
  return isSuccess(result) && !("tokens" in result && result.tokens.length === 0);
}
