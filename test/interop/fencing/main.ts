// Tests the fence in the database, as docs/use/FENCING.md shows it. Without a word, one library of each language runs.
// The word "all" adds the others, and any other word selects the libraries whose name contains it.

import type { Report } from "../../support/report.ts";
import { runColumns } from "./columns.ts";
import { runLibraries } from "./libraries.ts";
import { runProcedure } from "./procedure.ts";

export async function runFencing(report: Report, word: string): Promise<void> {
  if (["", "all", "procedure"].includes(word)) await runProcedure(report);

  await runLibraries(report, word);
  await runColumns(report, word);
}
