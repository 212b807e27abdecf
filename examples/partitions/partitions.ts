// A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md describes. Its argument is
// the number of partitions.

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "lockmgr";

await using client = await connect(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => client.close());

await client.sharePartitions("orders", Number(process.argv[2] ?? 4), async (partition, { token, signal }) => {
  console.log(`partition ${partition}: started with token ${token}`);
  while (!signal.aborted) {
    // Do one short step of the real work here, and send the token with its writes.
    await sleep(1_000);
  }
  console.log(`partition ${partition}: stopped with token ${token}`);
});
