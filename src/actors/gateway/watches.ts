// Watches and backups: a client receives the events of locks until it disconnects, or the whole lock table. Every node
// serves them from its own lock table, so the gateway only passes them on.

import { send } from "../core/actor.ts";
import type { BackedUp, BackUp, CallId, ClientsToGateway, Watched } from "../core/messages.ts";
import type { Instant } from "../core/scalars.ts";
import { accountFor, countRequest } from "./accounts.ts";
import { refuseCall, rejectCall } from "./responses.ts";
import type { GatewayEffect, GatewayState } from "./state.ts";

export function onWatch(
  state: GatewayState,
  { call, options, quotas }: Extract<ClientsToGateway, { type: "watch" }>,
  now: Instant,
): GatewayEffect[] {
  if (state.draining) return [refuseCall(state, call, "stopping")];
  const account = quotas === undefined ? null : accountFor(state.accounts, quotas);
  if (account !== null) {
    const overQuota = countRequest(account, now);
    if (overQuota !== null) return [rejectCall(call, overQuota)];
    const limit = quotas?.watches ?? null;
    if (limit !== null && account.watches >= limit)
      return [rejectCall(call, { type: "quota", quota: "watches", limit })];
    account.watches += 1;
  }
  state.watches.set(call, account);
  return [send("lock", { type: "watch", call, options })];
}

export function onBackUp(state: GatewayState, message: BackUp): GatewayEffect[] {
  if (state.draining) return [refuseCall(state, message.call, "stopping")];
  state.watches.set(message.call, null);
  return [send("lock", message)];
}

/** What arrives after the client has disconnected is dropped. */
export function onWatched(state: GatewayState, watched: Watched | BackedUp): GatewayEffect[] {
  if (!state.watches.has(watched.call)) return [];
  if (watched.type === "watchTooOld") forget(state, watched.call);
  return [send("clients", watched)];
}

function forget({ watches }: GatewayState, call: CallId): boolean {
  const account = watches.get(call);
  if (account != null) account.watches -= 1;
  return watches.delete(call);
}

/** Null if the call is neither a watch nor a backup. */
export function cancelWatch(state: GatewayState, call: CallId): GatewayEffect[] | null {
  return forget(state, call) ? [send("lock", { type: "unwatch", call })] : null;
}
