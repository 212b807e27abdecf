// The whole week: 604,800,000 pairs, with the default size. Each flood has a file, so that they run side by side.

import { suite } from "uvu";
import { limits } from "./build.ts";
import { testWeek } from "./week.ts";

const test = suite("a week of history on a few names");
testWeek(test, "a few names", { bytesMax: limits.bytesMax, everySeconds: 1 });
test.run();
