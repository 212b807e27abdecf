// Says once for whom `run` waits. Without a terminal it does so late, because cron sends a mail for every line.

import type { Client, Queued } from "../../client/index.ts";
import { metadataNote } from "../foreign-text.ts";
import { type Output, queuedText } from "../output.ts";

const silentMs = 30_000;

export interface WaitingReport {
  readonly onQueued: (queued: Queued) => void;
  readonly end: () => void;
}

export function reportWaiting(output: Output, client: Client, name: string): WaitingReport {
  if (output.isJson) return { onQueued: () => {}, end: () => {} };
  const delayMs = process.stderr.isTTY === true ? 0 : silentMs;
  let timer: NodeJS.Timeout | undefined;
  let hasEnded = false;
  const report = async (first: Queued): Promise<void> => {
    const latest = await refreshed(client, first).catch(() => ({ ...first, metadata: "" }));
    if (!hasEnded) output.note(queuedText(name, latest) + metadataNote(latest.metadata));
  };
  return {
    onQueued: (queued) => {
      if (!hasEnded) timer ??= setTimeout(report, delayMs, queued);
    },
    end: () => {
      hasEnded = true;
      clearTimeout(timer);
    },
  };
}

/** The service tells the position only when a request enters the queue, and the SDK reports no metadata then. */
async function refreshed(client: Client, { lock, position }: Queued): Promise<Queued & { metadata: string }> {
  const [{ holders }, waiters] = await Promise.all([client.check(lock), client.waiters(lock)]);
  const own = waiters.find(({ leaseId }) => leaseId === client.leaseId);
  const { owner = null, metadata = "" } = holders[0] ?? {};
  return { lock, position: own?.position ?? position, owner, metadata };
}
