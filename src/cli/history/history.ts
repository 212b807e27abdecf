// `lockmgr history`: who held a lock, and who did not get it. It says "nobody" only of a period without a gap.

import { type Command, Option } from "commander";
import { argument, type Call, setAction, textOf } from "../command.ts";
import { exitCodes, usageError } from "../exit.ts";
import { escaped } from "../output.ts";
import { gapDocument, writeGaps } from "./gaps.ts";
import { formatPeriod, periodDocument, periodOf, timesHelp } from "./period.ts";
import { recordDocument, writeRecords } from "./records.ts";
import { outageText, readHistory } from "./sources.ts";
import { verdictOf } from "./success.ts";
import { parseTime } from "./times.ts";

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
      .addOption(
        new Option("--expect-success <time>", "check that a run has ended with 0 in this time, such as 25h")
          .conflicts(["at", "since", "until", "prefix"])
          .implies({ limit: "10000" }),
      )
      .addHelpText("after", timesHelp),
    history,
  );

async function history(call: Call): Promise<number> {
  const { output, options } = call;
  const isPrefix = options.prefix === true;
  const lock = isPrefix ? "" : argument(call, 0, "without --prefix, the lock name");
  const prefix = isPrefix ? (call.args[0] ?? "") : "";
  if (options.expectSuccess !== undefined) return expectSuccess(call, lock);
  const period = periodOf(options, Date.now());
  const { sources, records: items, gaps, outages, isCut } = await readHistory(call, { lock, prefix, ...period });
  output.either(
    {
      nodeId: sources[0],
      sources,
      ...periodDocument(period),
      records: items.map(recordDocument),
      gaps: gaps.map(gapDocument),
      outages: outages.map(({ nodes, certain, reason, ...span }) => ({
        ...periodDocument(span),
        nodes,
        certain,
        reason,
      })),
      truncated: isCut,
    },
    () => {
      output.line(escaped(`history of ${lock || `${prefix}*`} on ${sources.join(", ")}, ${formatPeriod(period)}`));
      if (items.length > 0) writeRecords(output, items, isPrefix);
      else if (gaps.length > 0) output.line("no records, but some may be missing");
      else output.line(`nobody held ${isPrefix ? "these locks" : "this lock"}`);
      for (const outage of outages) output.line(escaped(outageText(outage)));
      writeGaps(output, gaps);
    },
  );
  if (isCut) output.cut(`there are more records; the list is cut at ${items.length} (see --limit and --until)`);
  return exitCodes.done;
}

async function expectSuccess(call: Call, lock: string): Promise<number> {
  const nowMs = Date.now();
  const { firstMs } = parseTime(textOf(call, "expectSuccess"), "--expect-success", nowMs);
  if (firstMs >= nowMs) throw usageError("--expect-success must reach into the past, such as 25h");
  const found = await readHistory(call, { lock, prefix: "", sinceMs: BigInt(Math.max(0, firstMs)), untilMs: 0n });
  const verdict = verdictOf(found);
  call.output.either({ lock, ...verdict, sources: found.sources }, () =>
    call.output.line(escaped(`${lock}: ${verdict.message}`)),
  );
  return verdict.exitCode;
}
