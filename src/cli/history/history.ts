// `lockmgr history`: who held a lock, and who did not get it. It says "nobody" only of a period without a gap.

import { type Command, Option } from "commander";
import { withoutSecrets } from "../../system/secrets.ts";
import { argument, type Call, setAction, textOf } from "../command.ts";
import { exitCodes, failureOf, usageError } from "../exit.ts";
import { escaped } from "../output.ts";
import { gapDocument, writeGaps } from "./gaps.ts";
import { formatPeriod, periodDocument, periodOf, timesHelp } from "./period.ts";
import { recordDocument, writeRecords } from "./records.ts";
import { type JoinedHistory, outageText, readHistory } from "./sources.ts";
import { modes, type Verdict, verdictOf } from "./success.ts";
import { formatTime, parseTime } from "./times.ts";

export const addHistoryCommand = (program: Command): void =>
  void setAction(
    program
      .command("history [name]")
      .description("show a lock's holds, waits and failed attempts, newest first")
      .addOption(
        new Option("--at <time>", "only records from this day, minute or second").conflicts(["since", "until"]),
      )
      .option("--since <time>", "start of the period (default: the oldest record)")
      .option("--until <time>", "end of the period (default: now)")
      .option("--prefix", "treat the name as a prefix; without a name, show all locks")
      .option("--failed", "only runs recorded as failed; without a name, search all locks")
      .addOption(
        new Option(
          "--mode <mode>",
          "only holds and attempts in this mode (default for --expect-success: exclusive)",
        ).choices(modes),
      )
      .option("--limit <n>", "maximum number of records to show", "100")
      .addOption(
        new Option(
          "--expect-success <time>",
          "check for a successful run in this period, such as 25h; exit with 2 if there is none, or 3 if unknown",
        )
          .conflicts(["at", "since", "until", "prefix", "failed"])
          .implies({ limit: "10000" }),
      )
      .addHelpText("after", timesHelp),
    history,
  );

async function history(call: Call): Promise<number> {
  const { output, options } = call;
  const onlyFailed = options.failed === true || undefined;
  const mode = textOf(call, "mode") || undefined;
  const isPrefix = options.prefix === true || (onlyFailed === true && call.args.length === 0);
  const lock = isPrefix ? "" : argument(call, 0, "without --prefix, the lock name");
  const prefix = isPrefix ? (call.args[0] ?? "") : "";
  if (options.expectSuccess !== undefined) return expectSuccess(call, lock, mode ?? "exclusive");
  const period = periodOf(options, Date.now());
  const selection = { lock, prefix, mode, onlyFailed, ...period };
  const { sources, records: items, gaps, outages, isCut } = await readHistory(call, selection);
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
      else if (onlyFailed) output.line("no failure was recorded");
      else if (mode !== undefined) output.line(`no records in ${mode} mode`);
      else output.line(`nobody held ${isPrefix ? "these locks" : "this lock"}`);
      for (const outage of outages) output.line(escaped(outageText(outage)));
      writeGaps(output, gaps);
    },
  );
  if (isCut) output.cut(`there are more records; the list is cut at ${items.length} (see --limit and --until)`);
  return exitCodes.done;
}

async function expectSuccess(call: Call, lock: string, mode: string): Promise<number> {
  const nowMs = Date.now();
  const { firstMs } = parseTime(textOf(call, "expectSuccess"), "--expect-success", nowMs, "90m, 25h or 7d");
  if (firstMs >= nowMs) throw usageError("--expect-success must reach into the past, such as 25h");
  const period = { sinceMs: BigInt(Math.max(0, firstMs)), untilMs: 0n };
  const write = (verdict: Verdict, sources: readonly string[]): void => {
    const scope = `${mode} runs since ${formatTime(Number(period.sinceMs))}`;
    call.output.either({ lock, ...verdict, mode, ...periodDocument(period), sources }, () =>
      call.output.line(escaped(`${lock}: ${verdict.message} (${scope})`)),
    );
  };
  let found: JoinedHistory;
  try {
    found = await readHistory(call, { lock, prefix: "", mode, ...period });
  } catch (error) {
    // A monitoring system shows only standard output.
    const { exitCode, message } = failureOf(error);
    write({ exitCode, message: `unknown: cannot read the history: ${withoutSecrets(message)}` }, []);
    throw error;
  }
  const verdict = verdictOf(found);
  write(verdict, found.sources);
  return verdict.exitCode;
}
