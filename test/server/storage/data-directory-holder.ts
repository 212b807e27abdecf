// Started by data-directory.medium.test.ts: locks a data directory and kills itself.

import { nodeId, regionId } from "../../../src/actors/core/scalars.ts";
import { openDataDirectory } from "../../../src/storage/data-directory.ts";

const region = regionId("default");
const self = nodeId("a");
const identity = {
  clusterId: "test",
  regionId: region,
  nodeId: self,
  restoreId: null,
  regions: [region],
  voters: [self],
};
await openDataDirectory(process.argv[2] as string, identity, () => undefined);
process.kill(process.pid, "SIGKILL");
