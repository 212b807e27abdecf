// `lockmgr history`: who held a lock, and who did not get it. It says "nobody" only of a period without a gap.

import { type Command, Option } from "commander";
import { HistoryServiceService } from "../../transport/generated/lockmgr/v1/history.ts";
import { argument, type Call, setAction } from "../command.ts";
import { escaped } from "../output.ts";
import { gapDocument, writeGaps } from "./gaps.ts";
import { readPages } from "./pages.ts";
import { formatPeriod, periodDocument, periodOf, timesHelp } from "./period.ts";
import { recordDocument, writeRecords } from "./records.ts";

export const addHistoryCommand = (program: Command): void =>
  void setAction(
    program
      .command("history [name]")
      .description("show who held a lock and who did not get it, the newest first")
      .addOption(new Option("--at <time>", "only this day, minute or second").conflicts(["since", "until"]))
      .option("--since <time>", "the beginning of the period (default: as far back as the history goes)")
      .option("--until <time>", "the end of the period (default: now)")
      .option("--prefix", "show all locks whose names begin with the name; without a name, all locks")
      .option("--limit <n>", "the most records to show", "100")
      .addHelpText("after", timesHelp),
    history,
  );

async function history(call: Call): Promise<undefined> {
  const { output, options } = call;
  const isPrefix = options.prefix === true;
  const lock = isPrefix ? "" : argument(call, 0, "without --prefix, the lock name");
  const prefix = isPrefix ? (call.args[0] ?? "") : "";
  const period = periodOf(options, Date.now());
  const { first, items, gaps, isCut } = await readPages(
    call,
    HistoryServiceService.listHistory,
    (page) => ({ lock, prefix, ...period, ...page }),
    ({ records }) => records,
  );
  const { nodeId } = first;
  output.either(
    {
      nodeId,
      ...periodDocument(period),
      records: items.map(recordDocument),
      gaps: gaps.map(gapDocument),
      truncated: isCut,
    },
    () => {
      output.line(escaped(`history of ${lock || `${prefix}*`} on ${nodeId}, ${formatPeriod(period)}`));
      if (items.length > 0) writeRecords(output, items, isPrefix);
      else if (gaps.length > 0) output.line("no records, but some may be missing");
      else output.line(`nobody held ${isPrefix ? "these locks" : "this lock"}`);
      writeGaps(output, gaps);
    },
  );
  if (isCut) output.cut(`there are more records; the list is cut at ${items.length} (see --limit and --until)`);
}
