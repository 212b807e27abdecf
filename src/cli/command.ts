// What all commands share: the global options, access to arguments and options, and the exit code.

import { type Command, Option } from "commander";
import { defaultEndpoints, type GlobalOptions } from "./connection.ts";
import { parseDuration } from "./durations.ts";
import { usageError } from "./exit.ts";
import { newOutput, type Output } from "./output.ts";
import { profileOptions } from "./profile.ts";
import { parseTicket, type StepTicket } from "./ticket-file.ts";

/** One invocation of a command. Option values are unparsed: strings, lists of them, or true for flags. */
export interface Call {
  readonly shared: GlobalOptions;
  readonly output: Output;
  readonly args: readonly string[];
  readonly options: Readonly<Record<string, string | readonly string[] | boolean | undefined>>;
}

/** Resolves with the exit code; undefined means success. */
export type Action = (call: Call) => Promise<number | undefined>;

export const addGlobalOptions = (program: Command): Command =>
  program
    .addOption(
      new Option("--profile <directory>", "profile directory with endpoints and credentials").env("LOCKMGR_PROFILE"),
    )
    .addOption(
      new Option("--endpoints <list>", "comma-separated gRPC addresses of the nodes (host:port)")
        .env("LOCKMGR_ENDPOINTS")
        .default(defaultEndpoints),
    )
    .addOption(new Option("--ca <file>", "CA certificates to trust; enables TLS for host:port").env("LOCKMGR_CA"))
    .addOption(new Option("--cert <file>", "client certificate for mTLS; requires --key").env("LOCKMGR_CERT"))
    .addOption(new Option("--key <file>", "private key for --cert").env("LOCKMGR_KEY"))
    .addOption(
      new Option("--token-file <file>", "file containing the access token; or set LOCKMGR_TOKEN").env(
        "LOCKMGR_TOKEN_FILE",
      ),
    )
    .option(
      "--connect-timeout <duration>",
      "how long to wait for a starting service (default: 10s, but fail immediately if all endpoints refuse connections)",
    )
    .option("--json", "print JSON (one object per line for streams)");

/** For these, an empty value means no text, no file, or the prefix of all names. */
const mayBeEmpty: ReadonlySet<string> = new Set([
  ...["--metadata", "--owner", "--after"],
  ...["--ca", "--cert", "--key", "--token-file"],
  ...["--prefix", "--see", "--hold", "--manage"],
]);

/** An empty value usually comes from an unset variable. Without the option, the command would often affect more. */
function rejectEmptyOptions(command: Command): void {
  for (const option of command.options) {
    const [name, flag = ""] = [option.attributeName(), option.long];
    if (mayBeEmpty.has(flag) || command.getOptionValueSource(name) !== "cli") continue;
    for (const value of [command.getOptionValue(name)].flat()) if (typeof value === "string") nonEmpty(value, flag);
  }
  if (command.parent !== null) rejectEmptyOptions(command.parent);
}

function nonEmpty(text: string, what: string): string {
  if (text.trim() !== "") return text;
  const ofTicket = what === "--ticket" ? "; in a pipeline, the previous step has not passed the lock on" : "";
  throw usageError(`${what} must not be empty; if it comes from a variable, set that variable${ofTicket}`);
}

export function setAction(command: Command, action: Action): Command {
  return command.action(async () => {
    rejectEmptyOptions(command);
    const options = command.optsWithGlobals<Call["options"] & GlobalOptions>();
    let shared: GlobalOptions | undefined;
    const call: Call = {
      // Only commands that connect read the profile, because the others may be about to create it.
      get shared() {
        shared ??= { ...options, ...profileOptions(command, process.env), ...connectTimeoutOf(call) };
        return shared;
      },
      output: newOutput({ isJson: options.json === true }),
      args: command.args,
      options,
    };
    process.exitCode = (await action(call)) ?? 0;
  });
}

const connectTimeoutOf = (call: Call): Pick<GlobalOptions, "connectTimeoutMs"> =>
  call.options.connectTimeout === undefined
    ? {}
    : { connectTimeoutMs: durationOf(call, "connectTimeout", "--connect-timeout") };

/** The value of an option; "" if it was not given. */
export const textOf = ({ options }: Call, name: string): string => {
  const value = options[name];
  return typeof value === "string" ? value : "";
};

/** The value of a required option. */
export function requiredText(call: Call, name: string, flag: string): string {
  const text = textOf(call, name);
  if (text === "") throw usageError(`option ${flag} is required`);
  return text;
}

/** The filter `--owner` of a list. An empty one must not select everything, because lists feed `lease revoke`. */
export const ownerFilter = (call: Call): { readonly owner?: string } =>
  call.options.owner === undefined ? {} : { owner: nonEmpty(textOf(call, "owner"), "--owner") };

/** Undefined without `--ticket`. */
export const ticketOf = (call: Call): StepTicket | undefined =>
  call.options.ticket === undefined ? undefined : parseTicket(textOf(call, "ticket"));

const waitFlag = "-w/--wait";

/** What the service and the SDK accept, so that errors name the option and the value as they were typed. */
const durationLimits: Readonly<Record<string, { readonly min?: string; readonly max?: string }>> = {
  "--ttl": { min: "1s" },
  "--detach": { min: "1s" },
  [waitFlag]: { max: "1d" },
  "--hold-at-least": { max: "1d" },
  "--hold-at-most": { min: "1ms", max: "1d" },
  "--delay": { max: "1h" },
  "--connect-timeout": { min: "1ms", max: "1d" },
  "--timeout": { min: "1s", max: "1d" },
};

/** The value of a duration option, in milliseconds. */
export const durationOf = (call: Call, name: string, flag: string): number => durationIn(textOf(call, name), flag);

/** The value of `--wait`; infinite if it was not given. A plain number means seconds, as for `flock -w`. */
export function waitOf({ options: { wait } }: Call): number {
  if (typeof wait !== "string") return Number.POSITIVE_INFINITY;
  return durationIn(/^\d*\.?\d+$/.test(wait) ? `${Number(wait)}s` : wait, waitFlag);
}

function durationIn(text: string, flag: string): number {
  const durationMs = parseDuration(text, flag);
  const { min = "0", max } = durationLimits[flag] ?? {};
  if (durationMs < parseDuration(min, flag)) throw usageError(`${flag} must be at least ${min}, not ${text}`);
  if (max !== undefined && durationMs > parseDuration(max, flag)) {
    throw usageError(`${flag} must be at most ${max}, not ${text}`);
  }
  return durationMs;
}

export function wholeNumber(text: string, what: string, { min = 0 }: { readonly min?: number } = {}): number {
  const value = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(value) || value < min) {
    throw usageError(
      `${what} must be a whole number${min > 0 ? ` of at least ${min}` : ""}, not "${text.slice(0, 40)}"`,
    );
  }
  return value;
}

/** A required argument. */
export const argument = ({ args }: Call, index: number, what: string): string => nonEmpty(args[index] ?? "", what);

/** An argument that may be omitted, but not empty. */
export const optionalArgument = (call: Call, index: number, what: string): string | null =>
  index < call.args.length ? argument(call, index, what) : null;
