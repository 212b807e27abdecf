// `npm run containers`: tests the image and the compose files. Without a container engine, only their contents are
// checked.

import { runProgram } from "./setup.mjs";

await runProgram("test/deploy/containers.js", { startsOthers: true });
