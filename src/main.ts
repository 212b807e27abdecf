#!/usr/bin/env node
// The entry point of a node. It runs the bundle of serve.ts, which `npm run build` writes.

import { createRequire } from "node:module";

createRequire(import.meta.url)("../server/serve.cjs");
