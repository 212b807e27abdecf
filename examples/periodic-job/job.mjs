// A job that runs once per period, until it succeeds. Start it on every host at the scheduled time. The argument is the
// minimum hold in seconds.

import { createInterface } from "node:readline";
import { connect } from "lockmgr";

const holdAtLeastMs = 1_000 * Number(process.argv[2] ?? 12 * 3_600);
const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
try {
  console.log(await oncePerPeriod("billing", bill));
} finally {
  await client.close();
}

async function oncePerPeriod(name, job) {
  // A hold that is rejected only after the work would let every host run the job.
  if (!Number.isInteger(holdAtLeastMs) || holdAtLeastMs < 1_000 || holdAtLeastMs > 24 * 3_600_000)
    throw new RangeError(`the hold must be from 1 second to 24 hours, not ${holdAtLeastMs} ms`);
  // A campaign waits like any request, but raises no alert.
  const turn = await client.elect(`${name}/turn`, { waitMs: 6 * 3_600_000 });
  try {
    const { holders, delays } = await client.check(`${name}/done`);
    if (holders.length > 0 || delays.length > 0) return "skipped";
    // Closing the client would release a bare leadership immediately. It waits for this block.
    await client.withLock(turn.name, { within: turn }, job);
    await client.withLock(`${name}/done`, { holdAtLeastMs, recordResult: true }, () => {});
    return "done";
  } finally {
    await turn.resign();
  }
}

// Stands for the real work, which should also send the token with its writes. It succeeds if you type "ok".
async function bill({ signal }) {
  console.log("running");
  const lines = createInterface({ input: process.stdin, signal });
  const { value } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  signal.throwIfAborted();
  if (value !== "ok") throw new Error("billing has failed");
}
