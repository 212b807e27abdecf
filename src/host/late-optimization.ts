// Makes V8 optimize code later in a node with many connections. Their failover runs much cold code a few thousand times.
// TurboFan would compile it just then, and take CPU time from the reconnections. Hot code is still optimized.

import { setFlagsFromString } from "node:v8";

const manyConnections = 300;
/** The flag is set repeatedly, because early-optimization.ts may replace it. */
const connectionsBetween = 32;

/** Node.js 20 returns to its default. From 24 on, the cheaper compiler Maglev optimizes what TurboFan leaves. */
export function flagFor(connections: number, nodeVersion: string): string | null {
  if (connections < manyConnections || connections % connectionsBetween !== 0) return null;
  const major = Number.parseInt(nodeVersion, 10);
  if (major === 20) return "--interrupt-budget=67584";
  return major >= 24 ? "--invocation-count-for-turbofan=30000" : null;
}

/** Call it for each new connection. The flag applies to all threads. */
export function tuneCompilerFor(connections: number): void {
  const flag = flagFor(connections, process.versions.node);
  if (flag !== null) setFlagsFromString(flag);
}
