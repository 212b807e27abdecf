// The week with pauses in the flood, and a smaller file. The flood still takes all that the budget gives.

import { suite } from "uvu";
import { testWeek } from "./week.ts";

const test = suite("a week of history, with pauses");
const week = { bytesMax: 32 * 2 ** 20, everySeconds: 300 };
testWeek(test, "a few names", week);
testWeek(test, "ever new names", week);
test.run();
