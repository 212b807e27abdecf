// The module hook of a process that runs a mutant: it loads the changed code in place of one compiled file.
// planting.ts puts both into the environment.

import type { LoadHook } from "node:module";

export const load: LoadHook = (url, context, nextLoad) =>
  url === process.env.MUTANT_URL
    ? { format: "module", source: process.env.MUTANT_CODE, shortCircuit: true }
    : nextLoad(url, context);
