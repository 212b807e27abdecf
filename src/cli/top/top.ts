// `lockmgr top`: the busiest locks and clients. On a terminal both are redrawn in place when something changes. Otherwise
// one table is printed once, because programs read each line as a row of it.

import { emitKeypressEvents, type Key } from "node:readline";
import { type Command, Option } from "commander";
import type { Client } from "../../client/index.ts";
import { type Call, setAction } from "../command.ts";
import { untilInterrupted } from "../commands/streams.ts";
import { withClient } from "../connection.ts";
import { failureOf, usageError } from "../exit.ts";
import { addRankingOptions, ranking } from "../history/ranking.ts";
import { noteCutHolders } from "../lists.ts";
import { otherLocksOfFirst } from "../other-locks.ts";
import { escaped, type Output } from "../output.ts";
import { clientLines, clientsOnScreen, readClients } from "./clients.ts";
import { defaultView, viewAfter } from "./keys.ts";
import {
  type ActivityTable,
  applyEvent,
  cutMessage,
  freeWithQueue,
  rowsMax,
  tableOf,
  topDocument,
  topLines,
} from "./table.ts";

export const addTopCommand = (program: Command): void =>
  void setAction(
    addRankingOptions(program.command("top [prefix]"))
      .addOption(new Option("--clients", "print only the cluster's five busiest clients, once").conflicts("since"))
      .description("show the busiest locks; on a terminal, also the busiest clients, refreshed continuously"),
    top,
  );

/** One more than the table keeps shows whether it is cut. */
const locksMax = rowsMax + 1;
/** Events within this time are drawn together. */
const drawMs = 200;
/** The table is redrawn at least this often, because the times in it grow. */
const redrawMs = 1_000;
/** A node measures its clients in intervals of this length. */
const clientsMs = 5_000;

async function top(call: Call): Promise<undefined> {
  const { output } = call;
  const prefix = call.args[0] ?? "";
  if (call.options.clients === true) return printClients(call, prefix);
  if (call.options.since !== undefined) return ranking(call, prefix);
  if (output.isTerminal && !output.isJson) {
    return untilInterrupted(call, (client, { signal }) => live(client, prefix, call, signal));
  }
  const { locks, table } = await withClient(call.shared, {}, async (client) => {
    const locks = await client.list({ prefix, limit: locksMax });
    const table = tableOf(locks);
    if (!output.isJson) await readOtherLocks(client, table);
    return { locks, table };
  });
  output.either(topDocument(table, Date.now()), () => {
    for (const line of topLines(table, Date.now(), { rows: Infinity, columns: Infinity })) output.line(line);
  });
  if (table.isCut) output.cut(cutMessage);
  noteCutHolders(output, locks);
}

async function printClients(call: Call, prefix: string): Promise<undefined> {
  if (prefix !== "") throw usageError("--clients cannot be combined with a prefix, because it counts all calls");
  const clients = await readClients(call);
  call.output.either(clients, () => {
    for (const line of clientLines(clients)) call.output.line(line);
  });
}

/** Returns the function that ends it. A failure replaces the rates, so that old ones are never shown as current. */
function followClients(call: Call, screen: LiveScreen): () => void {
  let isReading = false;
  const read = async () => {
    if (isReading) return screen.setClients(["busiest clients: waiting for the node"]);
    isReading = true;
    const failed = (error: unknown) => [`busiest clients: ${escaped(failureOf(error).message)}`];
    screen.setClients(await readClients(call).then(clientLines, failed));
    isReading = false;
  };
  const reading = setInterval(read, clientsMs);
  void read();
  return () => clearInterval(reading);
}

async function readOtherLocks(client: Client, table: ActivityTable): Promise<void> {
  for (const lock of freeWithQueue(table, Date.now())) lock.otherLocks = await otherLocksOfFirst(client, lock.name);
}

async function live(client: Client, prefix: string, call: Call, signal: AbortSignal): Promise<void> {
  const screen = newScreen(call.output);
  const stopClients = followClients(call, screen);
  try {
    for (;;) {
      const table = tableOf(await client.list({ prefix, limit: locksMax, signal }));
      try {
        await follow(client, prefix, table, screen, signal);
      } catch (error) {
        // The service no longer has the events after the last one: start again with a new table.
        if (failureOf(error).code !== "REVISION_GONE") throw error;
      }
    }
  } finally {
    stopClients();
    screen.close();
  }
}

async function follow(
  client: Client,
  prefix: string,
  table: ActivityTable,
  screen: LiveScreen,
  signal: AbortSignal,
): Promise<void> {
  let soon: NodeJS.Timeout | undefined;
  const draw = () => {
    soon = undefined;
    screen.show(table);
  };
  let isReading = false;
  const tick = async () => {
    draw();
    if (isReading) return;
    isReading = true;
    // The next tick repeats a read that has failed. Only the watch decides whether `top` can continue.
    await readOtherLocks(client, table).catch(() => undefined);
    isReading = false;
  };
  const ticking = setInterval(tick, redrawMs);
  void tick();
  try {
    for await (const event of client.watch({ prefix }, { signal })) {
      applyEvent(table, event, Date.now());
      soon ??= setTimeout(draw, drawMs);
    }
  } finally {
    clearInterval(ticking);
    clearTimeout(soon);
  }
}

interface LiveScreen {
  readonly show: (table: ActivityTable) => void;
  /** They appear with the next table. */
  readonly setClients: (lines: readonly string[]) => void;
  readonly close: () => void;
}

/**
 * Draws on the terminal's alternate screen without a cursor. `close` restores the normal screen. The keys q and Ctrl-C
 * act as SIGINT, which the terminal does not send while its keys are read one by one.
 */
function newScreen(output: Output): LiveScreen {
  const { stdin } = process;
  let view = defaultView;
  let shown = tableOf([]);
  let clients: readonly string[] = [];
  const show = (table: ActivityTable) => {
    shown = table;
    // A terminal whose size is not known reports 0.
    const size = { rows: process.stdout.rows || 24, columns: process.stdout.columns || 80 };
    const below = clientsOnScreen(clients, size);
    const above = { ...size, rows: size.rows - below.length };
    const lines = [...topLines(table, Date.now(), above, stdin.isTTY ? view : undefined), ...below];
    const text = lines.map((line, index) => (index === 2 ? output.paint("bold", line) : line));
    output.raw(`\u001b[H${text.map((line) => `${line}\u001b[K`).join("\r\n")}\u001b[J`);
  };
  const onKey = (_: unknown, key: Key) => {
    const next = viewAfter(view, key);
    if (next === "quit") process.kill(process.pid, "SIGINT");
    else view = next;
    show(shown);
  };
  if (stdin.isTTY) {
    emitKeypressEvents(stdin);
    stdin.setRawMode(true).on("keypress", onKey);
  }
  output.raw("\u001b[?1049h\u001b[?25l");
  return {
    show,
    setClients: (lines) => {
      clients = lines;
    },
    close: () => {
      output.raw("\u001b[?25h\u001b[?1049l");
      if (stdin.isTTY) stdin.setRawMode(false).off("keypress", onKey).pause();
    },
  };
}
