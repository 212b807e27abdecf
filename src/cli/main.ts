#!/usr/bin/env node
// The entry point of `lockmgr`: loads only the code of the command that the arguments name.

import { createRequire } from "node:module";
import type * as Bundles from "./run/bundles.ts";

const require = createRequire(import.meta.url);
require("../check-node.cjs");

const args = process.argv.slice(2);

/** The first word that is neither a global option nor its value. A test compares this with the parser's options. */
function commandIn([first = "", ...rest]: readonly string[]): string {
  if (/^--(profile|endpoints|ca|cert|key|token-file)$/.test(first)) return commandIn(rest.slice(1));
  return /^--(json$|[\w-]+=)/.test(first) ? commandIn(rest) : first;
}

if (args[0] === "serve") {
  // A node parses its own flags, and exits on SIGTERM.
  process.argv.splice(2, 1);
  require("../../server/serve.cjs");
} else {
  const { runBundle } = require("../commonjs/cli/run/bundles.js") as typeof Bundles;
  runBundle(commandIn(args) === "run" ? "main" : "commands");
}
