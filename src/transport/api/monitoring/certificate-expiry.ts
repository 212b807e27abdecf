// The warning about a certificate that ends soon, for `lockmgr health` and for the log.

import type { Logger } from "pino";

const daySeconds = 86_400;
const warningDays = 30;

export const expiryRemedy =
  "replace its files, which the node reads without a restart; for a cluster of init, run lockmgr renew-certificates";

/** Null without a certificate, or if it is valid for long enough. */
export function expiryProblem(seconds: number | null): string | null {
  if (seconds === null || seconds > warningDays * daySeconds) return null;
  const days = Math.ceil(seconds / daySeconds);
  const end = days <= 0 ? "has expired" : `expires within ${days === 1 ? "a day" : `${days} days`}`;
  return `the node's certificate or its CA ${end}`;
}

/** Returns a function that logs whenever the problem changes: once a day, and at the expiry. */
export function newExpiryLog(log: Pick<Logger, "warn" | "error">): (seconds: number | null) => void {
  let last: string | null = null;
  return (seconds) => {
    const problem = expiryProblem(seconds);
    if (problem !== null && problem !== last)
      log[Number(seconds) > 0 ? "warn" : "error"]({ expiresSeconds: seconds }, `${problem}: ${expiryRemedy}`);
    last = problem;
  };
}
