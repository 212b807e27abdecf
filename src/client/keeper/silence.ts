// How a waiting call makes the client hurry (C4, C5). A machine that vanishes closes no connection, so only silence
// reveals it, and the next renewal may be seconds away. But a saturated cluster is silent at times too, and would
// collapse if all its clients searched. So a silence must last much longer than the recent responses took.

import { onRenewalTimeout } from "./leases.ts";
import { continueSearch } from "./search.ts";
import { onPingTimeout, searchQuietly } from "./session.ts";
import { isSearching, type Keeper, setTimer } from "./state.ts";
import { silenceLimitMs, silenceLimitMsMin } from "./timing.ts";

/** L3: a renewal or a ping shows whether the node still reaches a leader. */
export function probeSession(keeper: Keeper): void {
  const { session, config, leases } = keeper;
  if (session.type !== "up" || session.probes.has(config.ttlMs)) return;
  const lease = leases.get(config.ttlMs);
  if (lease === undefined) onPingTimeout(keeper);
  else onRenewalTimeout(keeper, lease);
}

/** The probe comes first, because a call can be slow for its own reasons, and the client may have been paused. */
export function onSilenceTimeout(keeper: Keeper): void {
  const { silence, session, attempts, now } = keeper;
  silence.hasTimer = silence.since !== null;
  if (silence.since === null) return;
  const limitMs = silenceLimitMs(keeper);
  // Responses can shorten the limit meanwhile.
  let nextAt = now + silenceLimitMsMin / 2;
  const isDue = (time: number): boolean => {
    if (time > now) nextAt = Math.min(nextAt, time);
    return time <= now;
  };
  if (isDue(silence.since + limitMs / 2)) probeSession(keeper);
  if (isDue(silence.since + limitMs)) {
    const probe = session.type === "up" ? session.probes.get(keeper.config.ttlMs) : undefined;
    if (!isSearching(keeper)) {
      if (probe !== undefined && isDue(probe.sentAt + limitMs / 2)) searchQuietly(keeper, probe);
    } else if (attempts.has(keeper.lastStream) && isDue(keeper.search.dialledAt + limitMs * attempts.size)) {
      continueSearch(keeper);
    }
  }
  setTimer(keeper, "silence", 0, Math.ceil(nextAt - now));
}
