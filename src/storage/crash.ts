// Tells a crash, as LMDB causes it with a damaged file, from other ends of a process.

const crashSignals: ReadonlySet<unknown> = new Set(["SIGABRT", "SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV", "SIGTRAP"]);

/** How a process has crashed; null if it has not. On Windows, the exit code is the status of the exception. */
export function crashOf(end: { readonly signal?: unknown; readonly code?: unknown } | null): string | null {
  if (crashSignals.has(end?.signal)) return String(end?.signal);
  return Number(end?.code) >= 0xc000_0000 ? `status 0x${Number(end?.code).toString(16)}` : null;
}
