// Commands that run until they are interrupted: `watch` and `elect`.

import type { Command } from "commander";
import { formatDuration } from "../../client/durations.ts";
import type { Client, EventKind, LockEvent, WatchFilter } from "../../client/index.ts";
import { argument, type Call, durationOf, setAction, textOf, waitOf, wholeNumber } from "../command.ts";
import { connectTo, withClient } from "../connection.ts";
import { CommandError, exitCodes, failureOf, usageError } from "../exit.ts";
import { ownerAndMetadata } from "../mode-options.ts";
import { type Colour, escaped, type Output, printOrRelease, reportQueued, truncated } from "../output.ts";
import { catchInterrupts, type EndingSignal, type Interrupts } from "../signals.ts";

export function addStreamCommands(program: Command): void {
  const watchCommand = program
    .command("watch [name]")
    .description("stream events for one lock, a prefix or all locks, until interrupted")
    .option("--prefix <text>", "only locks whose names start with this prefix")
    .option("--after <revision>", "resume after this revision (default: start with the current grants)");
  setAction(watchCommand, watch);
  const electCommand = program
    .command("elect <name> [value]")
    .description("campaign in a leader election, and lead until interrupted; with -l, only observe")
    .option("-l, --listen", "print the current leader and every change, without campaigning")
    .option("--ttl <duration>", "lease TTL: how long the leadership lasts without a renewal", "10s")
    .option("-w, --wait <duration>", "wait timeout, as a duration or in seconds; 0 does not wait (default: forever)")
    .option("--delay <duration>", "lock-delay: how long the leadership stays unavailable if it is lost", "0")
    .option("--owner <name>", "owner name shown to other clients (default: user@host)");
  setAction(electCommand, (call) => (call.options.listen === true ? observe(call) : elect(call)));
}

/** Signals that end a stream with exit code 0. */
const endingSignals: readonly EndingSignal[] = ["SIGINT", "SIGTERM", "SIGHUP"];

/** Runs `use` until it ends or a signal arrives. A signal is the normal end of a stream, not an error. */
export async function untilInterrupted(
  call: Call,
  use: (client: Client, interrupts: Interrupts) => Promise<void>,
): Promise<undefined> {
  const interrupts = catchInterrupts(endingSignals);
  try {
    await withClient(call.shared, { signal: interrupts.signal }, (client) => use(client, interrupts));
  } catch (error) {
    if (interrupts.first() === null || failureOf(error).code !== "ABORTED") throw error;
  } finally {
    interrupts.stop();
  }
}

function filterOf(call: Call): WatchFilter {
  const [name] = call.args;
  const { prefix } = call.options;
  if (name === undefined) return { prefix: typeof prefix === "string" ? prefix : "" };
  if (prefix !== undefined) throw usageError("give either a lock name or --prefix, not both");
  return { lock: argument(call, 0, "the lock name") };
}

async function watch(call: Call): Promise<undefined> {
  const filter = filterOf(call);
  const after = textOf(call, "after");
  const options = after === "" ? {} : { afterRevision: wholeNumber(after, "--after") };
  const { output } = call;
  return untilInterrupted(call, async (client, { signal }) => {
    for await (const event of client.watch(filter, { ...options, signal })) {
      output.either(event, () => output.line(eventLine(event, output)));
    }
  });
}

const colours: Partial<Record<EventKind, Colour>> = {
  present: "dim",
  granted: "green",
  expired: "red",
  revoked: "red",
  forced: "red",
  delayed: "yellow",
  "yield-asked": "yellow",
};

function eventLine(event: LockEvent, output: Output): string {
  const { kind, lock, owner, token, text, spanMs, queueLength, revision } = event;
  const colour = colours[kind];
  const padded = kind.padEnd(11);
  const parts = [
    output.paint("dim", event.at.toISOString()),
    String(revision).padStart(6),
    colour === undefined ? padded : output.paint(colour, padded),
    output.paint("bold", escaped(lock)),
  ];
  if (token > 0) parts.push(`token ${token}`);
  if (owner !== "") parts.push(escaped(owner));
  if (spanMs > 0) parts.push(`for ${formatDuration(spanMs)}`);
  if (text !== "") parts.push(`"${truncated(escaped(text), 80)}"`);
  if (queueLength > 0) parts.push(`${queueLength} waiting`);
  return parts.join("  ");
}

async function observe(call: Call): Promise<undefined> {
  const name = argument(call, 0, "the election name");
  if (call.args.length > 1) throw usageError("elect -l takes no value");
  const { output } = call;
  return untilInterrupted(call, async (client, { signal }) => {
    for await (const leader of client.observe(name, { signal })) {
      output.either({ leader }, () =>
        output.line(
          leader === null
            ? output.paint("yellow", "no leader")
            : `${output.paint("bold", escaped(leader.value))}  token ${leader.token}  ${escaped(leader.owner)}`,
        ),
      );
    }
  });
}

/** A signal ends it with exit code 0, whether it leads or still waits. */
async function elect(call: Call): Promise<undefined> {
  const name = argument(call, 0, "the election name");
  const value = call.args[1] ?? "";
  const { owner } = ownerAndMetadata(call);
  const ttlMs = durationOf(call, "ttl", "--ttl");
  const lockDelayMs = durationOf(call, "delay", "--delay");
  const waitMs = waitOf(call);
  const interrupts = catchInterrupts(endingSignals);
  const { signal } = interrupts;
  let client: Client | null = null;
  try {
    client = await connectTo(call.shared, { ttlMs, signal, ...(owner === undefined ? {} : { owner }) });
    const leadership = await client.elect(name, {
      value,
      lockDelayMs,
      signal,
      onQueued: reportQueued(call.output, name),
      waitMs,
    });
    await printOrRelease(
      call.output,
      (output) =>
        output.either({ leading: true, election: name, value, token: leadership.token }, () =>
          output.line(`leading ${escaped(name)} with token ${leadership.token}`),
        ),
      () => leadership.resign(),
    );
    await firstOf([signal, leadership.signal]);
    if (leadership.signal.aborted) {
      const { message } = leadership.signal.reason as Error;
      throw new CommandError("LOST", exitCodes.lost, `no longer leading: ${message}`);
    }
    await leadership.resign();
  } catch (error) {
    if (interrupts.first() === null || failureOf(error).code !== "ABORTED") throw error;
  } finally {
    await client?.close();
    interrupts.stop();
  }
}

const firstOf = (signals: readonly AbortSignal[]): Promise<void> =>
  new Promise((resolve) => {
    for (const signal of signals) {
      if (signal.aborted) resolve();
      else signal.addEventListener("abort", () => resolve(), { once: true });
    }
  });
