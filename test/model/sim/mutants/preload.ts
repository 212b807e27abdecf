// Registers the module hook of a mutant. Node.js imports this file first, in every process and thread of a hunt.

import module from "node:module";
import { load } from "./load-hook.ts";

// `registerHooks` exists since Node.js 22.15, and Node.js 26 deprecates `register`.
const { registerHooks } = module as { registerHooks?: (hooks: { load: typeof load }) => void };
if (registerHooks === undefined) module.register("./load-hook.js", import.meta.url);
else registerHooks({ load });
