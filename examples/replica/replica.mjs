// A replica that works only while it leads. It resigns if `lockmgr yield` asks for that, and campaigns again then and
// after a loss. Its argument is its address.

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "lockmgr";

const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());

const client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
try {
  while (!stop.signal.aborted) await lead(process.argv[2]);
} catch (error) {
  if (!stop.signal.aborted) throw error;
} finally {
  await client.close();
}

async function lead(address) {
  const leadership = await client.elect("scheduler", { value: address, signal: stop.signal });
  let isAskedToYield = false;
  leadership.lock.on("yield", () => {
    isAskedToYield = true;
  });
  try {
    console.log(`leads with token ${leadership.token}`);
    while (!leadership.signal.aborted && !stop.signal.aborted && !isAskedToYield) {
      // Do one short step of the leader's work here, and send leadership.token with its writes.
      await sleep(200);
    }
  } finally {
    console.log("has stopped leading");
    await leadership.resign();
  }
}
