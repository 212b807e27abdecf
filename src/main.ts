#!/usr/bin/env node
// The entry point of a node. It runs the bundle of serve.ts, which `npm run build` writes, because loading hundreds of
// modules would take most of the startup time. Begin reading at serve.ts, with docs/internals/ARCHITECTURE.md beside it.

import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
require("./check-node.cjs");
require("../server/serve.cjs");
