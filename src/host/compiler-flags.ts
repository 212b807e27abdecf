// When V8 optimizes code. This changes only speed.

/**
 * A failover runs much cold code a few thousand times. With V8's threshold, TurboFan would compile it just then, and
 * take CPU time from the reconnections. From Node.js 24 on, the cheaper compiler Maglev optimizes such code.
 */
export const compilerFlags = (nodeVersion: string): string =>
  Number.parseInt(nodeVersion, 10) >= 24 ? "--invocation-count-for-turbofan=30000" : "";
