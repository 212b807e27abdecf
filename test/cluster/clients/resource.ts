// A resource that is protected by fencing tokens: it rejects a write whose token is lower than one that it has seen,
// so a client that continues after its lease has expired does no harm.

import type { Recording } from "../recording/recording.ts";
import { perform } from "./workload.ts";

export interface Resource {
  readonly write: (by: { readonly proc: number; readonly lock: string; readonly token: number }) => Promise<void>;
}

/** Keeps the highest token for each lock in memory. */
export function newResource(recording: Recording): Resource {
  const highest = new Map<string, number>();
  return {
    write: async ({ proc, lock, token }) => {
      await perform(recording, { proc, action: "write", lock, token }, async () => {
        const isStale = token < (highest.get(lock) ?? 0);
        if (!isStale) highest.set(lock, token);
        return { node: "resource", outcome: isStale ? { kind: "fail", out: "stale" } : { kind: "ok", out: "written" } };
      });
    },
  };
}
