// The module hook of a process that runs a mutant: it loads the changed code in place of one compiled file. In a test
// file, it also leaves out the tests that the hunt does not name, because the mutant may make them hang. planting.ts
// puts all of this into the environment.

import type { LoadHookSync } from "node:module";

/** The module `uvu`, with suites that ignore the tests whose names do not match. */
const selectingUvu = (url: string): string => `
  import * as uvu from "${url}?original";
  export * from "${url}?original";
  const apply = (test, _, [name, body]) => new RegExp(process.env.MUTANT_TESTS).test(name) && test(name, body);
  export const suite = (...args) => new Proxy(uvu.suite(...args), { apply });`;

export const load: LoadHookSync = (url, context, nextLoad) => {
  const replaced = { format: "module", shortCircuit: true } as const;
  if (url === process.env.MUTANT_URL) return { ...replaced, source: process.env.MUTANT_CODE };
  if (url.endsWith("/uvu/dist/index.mjs")) return { ...replaced, source: selectingUvu(url) };
  return nextLoad(url, context);
};
