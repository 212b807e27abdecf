// Where a node keeps its history. The thread of the history actor needs no other part of data-directory.ts.

import { resolve } from "node:path";

export const historyDirectory = "history";

export const historyPathIn = (dataDir: string): string => resolve(dataDir, historyDirectory, "history.mdb");
