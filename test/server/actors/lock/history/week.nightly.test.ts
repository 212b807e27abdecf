// The whole week: 604,800,000 pairs, with the default size.

import { suite } from "uvu";
import { limits } from "./build.ts";
import { testWeek } from "./week.ts";

const test = suite("a week of history");
testWeek(test, { bytesMax: limits.bytesMax, everySeconds: 1 });
test.run();
