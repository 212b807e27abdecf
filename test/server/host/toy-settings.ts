// Settings of a toy node, for tests of the host.

import { millis, regionId } from "../../../src/actors/core/scalars.ts";
import type { Settings } from "../../../src/config/settings.ts";
import { newBatchTimes } from "../../../src/host/batch-times.ts";
import { patienceMs } from "../../support/patience.ts";
import { settingsOf } from "../transport/actor-context.ts";

/** The only node of its region, with a peer in another. */
const { config, ...rest } = settingsOf({
  node: "n1",
  region: "east",
  regions: ["east", "west"],
  peers: [{ regionId: regionId("west"), nodeId: null, host: "127.0.0.1", port: 1 }],
});

export const toySettings = (changes: Partial<Settings> = {}): Settings => ({
  ...rest,
  logLevel: "info",
  // A node checks that its ports are free, and other programs may use the default ones.
  grpcAddress: { ...rest.grpcAddress, port: 0 },
  httpAddress: { ...rest.httpAddress, port: 0 },
  regionAddress: { ...rest.regionAddress, port: 0 },
  // A clean stop waits for the leadership transfer for at most twice the election timeout.
  config: {
    ...config,
    node: { ...config.node, electionMsMin: millis(patienceMs / 2), electionMsMax: millis(patienceMs / 2) },
  },
  ...changes,
});

/** What a thread needs of its node, for tests without one. */
export const quietNode = () => ({
  inspectNode: async () => ({}),
  nodeStarted: async () => undefined,
  setLogLevel: async () => undefined,
  batchTimes: newBatchTimes(),
});
