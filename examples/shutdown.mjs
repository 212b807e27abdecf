// A worker that finishes its step and saves its progress at SIGTERM, before its lock passes to the next worker.

import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "lockmgr";

// Longer than a step and the saving together, and shorter than the time from SIGTERM to SIGKILL.
const client = createClient(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090", { closeTimeoutMs: 25_000 });

let isStopping = false;
for (const name of ["SIGINT", "SIGTERM"]) {
  process.on(name, () => {
    isStopping = true;
    void client.close();
  });
}

try {
  await client.withLock("import", async ({ token, signal }) => {
    console.log(`works with token ${token}`);
    while (!signal.aborted) await sleep(200); // Do one short step of the work here.
    await sleep(1_000); // Save the progress here. Fence that write, because a real loss also ends the loop.
    console.log("has saved its progress");
  });
} catch (error) {
  // Closing ends a wait with CLOSED, and a block with LOST.
  if (!isStopping || !["CLOSED", "LOST"].includes(error.code)) throw error;
} finally {
  await client.close();
}
