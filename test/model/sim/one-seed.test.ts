// One whole cluster under faults. `seeds.medium.test.ts` runs more.

import { suite } from "uvu";
import { passing } from "./passing.ts";

const test = suite("sim/one-seed");

test("seed 104 of mode all: every rule holds", () => void passing("all", 104));

test.run();
