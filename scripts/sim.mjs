// `npm run sim`: deterministic simulation. Runs whole clusters under virtual time with random faults, on all cores.
// `--seeds 1000 --from 1` selects the seeds, `--seed 8741 --trace` replays one.

import { runProgram } from "./setup.mjs";

await runProgram("test/sim/run.js");
