// `lockmgr top --since`: the locks with the most time waited, refusals or losses in a period.

import { type Command, Option } from "commander";
import { formatDuration } from "../../client/durations.ts";
import { HistoryServiceService, RankOrder } from "../../transport/generated/lockmgr/v1/history.ts";
import type { Call } from "../command.ts";
import { usageError } from "../exit.ts";
import { escaped } from "../output.ts";
import { writeTable } from "../tables.ts";
import { gapDocument, writeGaps } from "./gaps.ts";
import { readPages } from "./pages.ts";
import { formatPeriod, periodDocument, periodOf, timesHelp } from "./period.ts";

const orders = {
  waited: RankOrder.RANK_ORDER_WAITED,
  refusals: RankOrder.RANK_ORDER_REFUSALS,
  losses: RankOrder.RANK_ORDER_LOSSES,
};

export const addRankingOptions = (command: Command): Command =>
  command
    .option("--since <time>", "print a ranking from the lock history, starting at this time")
    .option("--until <time>", "with --since: end of the period (default: now)")
    .addOption(
      new Option("--by <figure>", "with --since: rank by total wait time, failed attempts or lost grants")
        .choices(Object.keys(orders))
        .default("waited"),
    )
    .option("--limit <n>", "with --since: maximum number of locks to show", "20")
    .addHelpText("after", timesHelp)
    .hook("preAction", () => {
      const given = ["since", "until", "by", "limit"].find((name) => command.getOptionValueSource(name) === "cli");
      if (given !== undefined && given !== "since") throw usageError(`--${given} needs --since, such as --since 24h`);
    });

export async function ranking(call: Call, prefix: string): Promise<undefined> {
  const { output, options } = call;
  const query = { prefix, ...periodOf(options, Date.now()), order: orders[options.by as keyof typeof orders] };
  const { first, items, gaps, isCut } = await readPages(
    call,
    HistoryServiceService.rankLocks,
    (page) => ({ ...query, ...page }),
    ({ locks }) => locks,
  );
  const { nodeId } = first;
  output.either(
    { nodeId, ...periodDocument(first), locks: items, gaps: gaps.map(gapDocument), truncated: isCut },
    () => {
      output.line(`ranking on ${escaped(nodeId)}, ${formatPeriod(first)}`);
      const rows = items.map(({ lock, waitedMs, refusals, losses }) =>
        [lock, formatDuration(Number(waitedMs)), refusals, losses].map(String),
      );
      if (rows.length > 0) writeTable(output, ["NAME", "WAITED", "REFUSALS", "LOSSES"], rows);
      else output.line("no waits, refusals or losses are recorded");
      writeGaps(output, gaps);
    },
  );
  if (isCut) output.cut(`there are more locks; the list is cut at ${items.length} (see --limit)`);
}
