// `npm run generate`: writes proto/openapi.json, with the limits of a node that has the default settings.

import { readFileSync, writeFileSync } from "node:fs";
import type { WallTime } from "../dist/src/actors/core/scalars.js";
import { setUp } from "./setup.ts";

await setUp();
const { generateOpenApi } = await import("../dist/src/openapi/document.js");
const { readSettings } = await import("../dist/src/config/parse.js");
const { version } = JSON.parse(readFileSync("package.json", "utf8"));
const result = readSettings(
  [],
  {},
  {
    version,
    incarnation: "",
    hostname: "",
    hashSeed: 0,
    startedAt: 0 as WallTime,
    heapBytes: 2 ** 30,
    machineBytes: 2 ** 31,
    containerBytes: 2 ** 31,
    cores: 1,
    canSharePort: false,
    restoreIdIn: () => null,
  },
);
if (!("settings" in result)) throw new Error(`the default settings are invalid: ${JSON.stringify(result)}`);
writeFileSync("proto/openapi.json", JSON.stringify(generateOpenApi(result.settings)));
