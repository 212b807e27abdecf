// Loaded into a node with `--import`: the thread NAME hangs while the file DATA_DIR.hang-NAME exists.

import { existsSync } from "node:fs";
import { workerData } from "node:worker_threads";
import { sleepSync } from "../../../src/system/descriptors.ts";

setInterval(() => {
  while (existsSync(`${process.env.DATA_DIR}.hang-${workerData?.thread?.name}`)) sleepSync(20);
}, 50).unref();
