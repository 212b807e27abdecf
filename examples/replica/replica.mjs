// A replica that works only while it leads. Its argument is its address.

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "lockmgr";

await using client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => client.close());

await client.runAsLeader("scheduler", { value: process.argv[2] }, async ({ token, signal }) => {
  console.log(`leads with token ${token}`);
  while (!signal.aborted) {
    // Do one short step of the leader's work here, and send the token with its writes.
    await sleep(200);
  }
  console.log("has stopped leading");
});
