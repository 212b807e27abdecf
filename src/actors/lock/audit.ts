// Selects the events for the audit log. Only the leader that has proposed an entry reports them, so neither a follower
// nor a replay repeats a line.

import { type Effect, send } from "../core/actor.ts";
import type { Audience } from "../core/messages.ts";
import type { EventKind } from "../formats/operations.ts";
import type { ChargedEvent } from "./rules/event-shares.ts";

const audited: ReadonlySet<EventKind> = new Set(["granted", "released", "expired", "revoked", "forced"]);

export function auditGrants(all: readonly ChargedEvent[], audience: Audience): Effect<"lock">[] {
  if (audience !== "proposer") return [];
  const events = all.filter(({ kind }) => audited.has(kind));
  return events.length === 0 ? [] : [send("gateway", { type: "audit", events })];
}
