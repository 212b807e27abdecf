// Divides a limited resource among connections. A connection may use at most as much as is still free. So n greedy
// connections leave 1/(n+1) to all others, without a separate limit per connection.
// A principal can open any number of connections, so all of them together also have a share.

import { isWithinShare } from "../../../actors/rules/limits.ts";

export interface Shares {
  readonly used: () => number;
  readonly usedBy: (connection: object) => number;
  /** Whether `amount` is free, regardless of shares. */
  readonly hasFree: (amount: number) => boolean;
  /** Whether the share of the connection allows it `amount` more. */
  readonly allows: (connection: object, amount: number) => boolean;
  /** Adds `amount`, which may be negative, to the connection's usage. It does not check the limit. */
  readonly count: (connection: object, amount: number) => void;
}

/** The principal of a connection; undefined if it is not known. */
export type PrincipalOf = (connection: object) => string | undefined;

/** What a connection uses, and the principal for which that is counted. */
interface Use {
  amount: number;
  principal: string | undefined;
}

export function newShares(max: number, principalOf: PrincipalOf = () => undefined): Shares {
  const uses = new WeakMap<object, Use>();
  const principals = new Map<string, number>();
  let used = 0;
  const usedBy = (connection: object): number => uses.get(connection)?.amount ?? 0;
  const newUse = (connection: object): Use => {
    const use = { amount: 0, principal: undefined };
    uses.set(connection, use);
    return use;
  };
  const charge = (principal: string | undefined, amount: number): void => {
    if (principal !== undefined) principals.set(principal, (principals.get(principal) ?? 0) + amount);
  };
  return {
    used: () => used,
    usedBy,
    hasFree: (amount) => used + amount <= max,
    allows: (connection, amount) => {
      if (usedBy(connection) + amount > max - used - amount) return false;
      const principal = principalOf(connection);
      return principal === undefined || isWithinShare(principals.get(principal) ?? 0, used, amount, max);
    },
    count: (connection, amount) => {
      const use = uses.get(connection) ?? newUse(connection);
      used += amount;
      charge(use.principal, -use.amount);
      use.amount += amount;
      use.principal = principalOf(connection);
      charge(use.principal, use.amount);
    },
  };
}
