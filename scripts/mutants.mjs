// `npm run mutants`: mutation testing. Plants deliberate bugs one by one, and checks that the simulator, the explorer
// or a contract finds each of them.

import { runProgram } from "./setup.mjs";

await runProgram("test/sim/mutants/main.js", { startsOthers: true });
