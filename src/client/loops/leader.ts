// `runAsLeader`: campaigns, runs the work, resigns, and begins again (S5 of PROTOCOL.md).

import { Backoff, type Loop, pause, type Work } from "./loop.ts";

/** `campaign` waits for the leadership, and calls `use` in its block. */
export function lead(loop: Loop, name: string, campaign: (use: Work) => Promise<unknown>, work: Work): Promise<void> {
  const { signal } = loop;
  const backoff = new Backoff();
  return loop.run(async () => {
    while (!signal.aborted) {
      const end = await loop.take({ name, block: campaign, work, signal, backoff });
      // The program has limited the wait.
      if (end.type === "busy") throw end.error;
      if (end.type !== "stopped") await pause(end.pauseMs, signal);
    }
  });
}
