// Registers the module hook of a mutant. Node.js imports this file first, in every process and thread of a hunt.

import { registerHooks } from "node:module";
import { load } from "./load-hook.ts";

registerHooks({ load });
