// Memory limits: estimates the size of plain data, and decides when a limit is reached.

/** Below this share of a limit, the limit no longer counts as reached. */
const resetShare = 0.975;

/**
 * Whether `amount` has reached its limit. `before` is the previous result, for hysteresis: otherwise the result could
 * change with every request.
 */
export const isAtLimit = (amount: number, limit: number, before: boolean): boolean =>
  amount >= (before ? resetShare * limit : limit);

/** New leases have this much more than the limit of the lock table. Workers need them to take over and release tickets. */
export const withLeaseReserve = (bytesMax: number): number => bytesMax + Math.floor(bytesMax / 16);

/**
 * Whether new leases may exceed the limit of the lock table, and the share of their principal. The second ends below the
 * limit, so that the leases of a few principals cannot fill the table for all.
 */
export const leaseReservesAt = (bytes: number, bytesMax: number) => ({
  ofTable: bytes < withLeaseReserve(bytesMax),
  ofShares: bytes < (31 / 32) * bytesMax,
});
export type LeaseReserves = ReturnType<typeof leaseReservesAt>;

const headerBytes = 24;
const wordBytes = 8;
const arrayBytes = 120;

/** The approximate memory that V8 uses for plain data, at most. A string takes one or two bytes per character. */
export function bytesOf(data: unknown): number {
  if (typeof data === "string") return headerBytes + 2 * data.length;
  if (typeof data !== "object" || data === null) return wordBytes;
  if (data instanceof Uint8Array) return arrayBytes + data.length;
  let bytes = headerBytes;
  // With `for … in`, V8 compiles this function again for nearly every new shape of object.
  for (const value of Array.isArray(data) ? data : Object.values(data)) bytes += wordBytes + bytesOf(value);
  return bytes;
}

/** Above this part of a limit, a principal may use at most as much as is still free. */
const commonPart = 0.75;

/** Whether a principal that uses `own` may use `more`, if all together use `used`. */
export const isWithinShare = (own: number, used: number, more: number, max: number): boolean =>
  used + more <= commonPart * max || own + more <= max - used;
