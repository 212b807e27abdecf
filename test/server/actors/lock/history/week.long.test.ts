// The week with pauses in the flood, and a smaller file. The flood still takes all that the budget gives.

import { suite } from "uvu";
import { testWeek } from "./week.ts";

const test = suite("a week of history, with pauses");
testWeek(test, { bytesMax: 32 * 2 ** 20, everySeconds: 300 });
test.run();
