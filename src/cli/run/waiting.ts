// Says once for whom `run` waits. Without a terminal it does so late, because cron sends a mail for every line.

import type { Client, Queued } from "../../client/index.ts";
import { type Output, queuedText, reportQueued } from "../output.ts";

const silentMs = 30_000;

export interface WaitingReport {
  readonly onQueued: (queued: Queued) => void;
  readonly end: () => void;
}

export function reportWaiting(output: Output, client: Client, name: string): WaitingReport {
  if (output.isJson || process.stderr.isTTY === true) return { onQueued: reportQueued(output, name), end: () => {} };
  let timer: NodeJS.Timeout | undefined;
  let hasEnded = false;
  const report = async (first: Queued): Promise<void> => {
    // A principal may lack the right to look.
    const latest = await refreshed(client, first).catch(() => first);
    if (!hasEnded) output.note(queuedText(name, latest));
  };
  return {
    onQueued: (queued) => {
      if (!hasEnded) timer ??= setTimeout(report, silentMs, queued);
    },
    end: () => {
      hasEnded = true;
      clearTimeout(timer);
    },
  };
}

/** The service tells the position only when a request enters the queue. */
async function refreshed(client: Client, { lock, position }: Queued): Promise<Queued> {
  const [{ holders }, waiters] = await Promise.all([client.check(lock), client.waiters(lock)]);
  const own = waiters.find(({ leaseId }) => leaseId === client.leaseId);
  return { lock, position: own?.position ?? position, owner: holders[0]?.owner ?? null };
}
