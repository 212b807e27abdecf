// What all guards share: the text form of a fencing token, and the error for a stale one. The guards are CommonJS, so
// that `import` and `require` return the same code and the same error class.

import { LockError } from "../errors.cts";

/** The protected resource, and the fencing token of the caller. */
export interface FencedBy {
  /** The name of the protected resource, usually that of its lock. It must always be protected by the same lock. */
  readonly resource: string;
  /** The fencing token of the grant. */
  readonly token: bigint | number;
}

/** The token as decimal text, the only form that every store accepts without rounding. */
export function tokenText(token: bigint | number): string {
  const isToken = typeof token === "bigint" ? token > 0n : Number.isSafeInteger(token) && token > 0;
  if (!isToken)
    throw new LockError("INVALID", `invalid fencing token: ${token} (expected a whole number of at least 1)`);
  return String(token);
}

/** `latest` is the greatest token that the store has accepted. */
export function staleToken({ resource, token }: FencedBy, latest: string): LockError {
  const why = `the store has already accepted token ${latest}`;
  return new LockError("STALE_TOKEN", `fencing token ${token} for ${JSON.stringify(resource)} is stale: ${why}`);
}
