// The nodes of other clusters that members have met in the last minute, for the log, the metrics and the console.
// Anybody can pose as one, so their number and their texts are limited.

import type { Logger } from "pino";
import type { Stranger } from "../../actors/core/messages.ts";
import type { NodeId } from "../../actors/core/scalars.ts";
import type { PeersFacts } from "../node-facts.ts";

const strangersMax = 8;
const keptMs = 60_000;

export const printable = (text: string): string => text.slice(0, 200).replace(/\p{C}/gu, "?");

export interface Strangers {
  readonly add: (stranger: Stranger, metBy: NodeId) => void;
  readonly inspect: () => Pick<PeersFacts, "strangers">;
}

export function newStrangers(log: Pick<Logger, "error">, now = (): number => performance.now()): Strangers {
  let known: { readonly stranger: Stranger; metAt: number }[] = [];
  const recent = (): typeof known => known.filter(({ metAt }) => now() - metAt < keptMs);
  return {
    add: ({ node, address, uid }, metBy) => {
      const stranger = { node: printable(node) as NodeId, address: printable(address), uid: printable(uid) };
      known = recent();
      const same = known.find((each) => each.stranger.node === stranger.node && each.stranger.uid === stranger.uid);
      if (same !== undefined) same.metAt = now();
      else if (known.length < strangersMax) {
        known.push({ stranger, metAt: now() });
        log.error(
          { stranger, metBy },
          "a node of another cluster is rejected: stop it, or correct the addresses. If clients use both clusters, this is a split brain",
        );
      }
    },
    inspect: () => ({ strangers: recent().map(({ stranger }) => stranger) }),
  };
}
