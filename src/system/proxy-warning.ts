// Tells the program once that a client has skipped a proxy. It is apart from proxy.ts, whose imports the program's
// thread does not need.

let hasWarned = false;

export function warnOfFallback(warning: string): void {
  if (!hasWarned) process.emitWarning(`lockmgr: ${warning}`, { code: "LOCKMGR_PROXY" });
  hasWarned = true;
}
