// Releases the lock of `run` with the result of its command, which the history keeps for the first lock.

import { setTimeout as sleep } from "node:timers/promises";
// biome-ignore lint/style/noRestrictedImports: the node and `run` share this format, which imports nothing
import { withOldResult } from "../../actors/formats/old-run-result.ts";
import type { Lock } from "../../client/index.ts";
import { grantOf } from "../../client/locks/tasks.ts";

export type CommandEnd = { readonly exitCode: number } | { readonly signal: string };

/** How long `run` waits for the service to confirm the release. A longer ttl must not delay the caller. */
const releaseMsMax = 10_000;

/** A cluster below this level drops the result of a release. */
const resultLevel = 7;

/** Resolves with whether the service has confirmed the result. */
export const releaseWithResult = (lock: Lock, end: CommandEnd): Promise<boolean> =>
  Promise.race([release(lock, end), sleep(releaseMsMax, false, { ref: false })]);

async function release(lock: Lock, end: CommandEnd): Promise<boolean> {
  const grant = grantOf(lock);
  // The release follows in the same stream without waiting, so a failure costs only the record in the history.
  const isProclaimed =
    lock.state !== "lost" &&
    grant.level < resultLevel &&
    grant.proclaim(lock.name, withOldResult(grant.spec.metadata, end)).then(
      () => true,
      () => false,
    );
  // Also beside the old form, because the level may have risen since the last renewal.
  grant.result = "signal" in end ? { $case: "signal", value: end.signal } : { $case: "exitCode", value: end.exitCode };
  const ending = await lock.release();
  return grant.isResultRecorded || (ending === "released" && isProclaimed);
}
