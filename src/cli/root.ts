// The command line without its commands: the global options, the help text, and how an error ends the process.

import { Command, CommanderError } from "commander";
import { installedVersion } from "../system/installation.ts";
import { addGlobalOptions } from "./command.ts";
import { exitCodes, type Failure, failureOf, usageError } from "./exit.ts";
import { write, writeFailure } from "./output.ts";
import { isText, originalArguments } from "./run/bytes.ts";

const helpFooter = `
Durations are written as 500ms, 10s, 2m or 1h30m.

Exit codes:
  0   success
  11  lock not acquired, fencing token not current, or no such lease or request
  12  ticket already used, or its lock has ended
  20  lock lost, maximum hold time reached, or stale fencing token
  64  invalid arguments, or Node.js is too old
  65  corrupt backup or data directory
  70  service unavailable or failed, or quota exceeded
  74  cannot read or write a file, or write the output
  77  credentials rejected, or permission denied
run returns its command's exit code, or 126 or 127 if the command cannot start.`;

export function newRoot(): Command {
  return (
    addGlobalOptions(new Command("lockmgr"))
      .description("Distributed locks with fencing tokens.")
      .version(installedVersion())
      .helpCommand(false)
      .configureHelp({ showGlobalOptions: true })
      .exitOverride()
      // `execute` writes all error messages, as text or as JSON.
      .configureOutput({ outputError: () => undefined, writeOut: (text) => write(1, text) })
      .addHelpText("after", helpFooter)
  );
}

/** Runs the command that the arguments of this process name, and exits with its code. */
export async function execute(program: Command): Promise<void> {
  const args = process.argv.slice(2);
  // The arguments of lockmgr itself, without the command of `run`.
  const ownArgs = args.includes("--") ? args.slice(0, args.indexOf("--")) : args;
  process.exitCode = exitCodes.done;
  // As in the worker thread of the SDK.
  process.noDeprecation = true;
  try {
    // Two different names could otherwise mean the same lock or file.
    const position = originalArguments(args)
      .slice(0, ownArgs.length)
      .findIndex((word) => !isText(word));
    if (position !== -1)
      throw usageError(`argument ${position + 1} is not UTF-8; only a command after -- may have other bytes`);
    await program.parseAsync(process.argv);
  } catch (error) {
    const isJson = ownArgs.includes("--json");
    const command = program.commands.find((each) => each.name() === program.args[0]);
    const inner = command?.commands.find((each) => each.name() === program.args[1]);
    const usage = [program, command, inner].flatMap((each) => each?.name() ?? []).join(" ");
    const failure = usageFailure(error, usage) ?? failureOf(error, command?.name());
    process.exitCode = failure.exitCode;
    if (failure.message !== "") writeFailure(failure, isJson);
  }
  process.exit();
}

/** The failure for an error of the argument parser; null for any other error. */
function usageFailure(error: unknown, command: string): Failure | null {
  if (!(error instanceof CommanderError)) return null;
  if (error.exitCode === 0) return { code: "", message: "", exitCode: exitCodes.done };
  // Without a command the parser has written the help to standard error.
  if (error.code === "commander.help") return { code: "USAGE", message: "", exitCode: exitCodes.usage };
  const message = error.message
    .replace(/^error: /, "")
    .replaceAll("\n", " ")
    .replace(/\.$/, "");
  return { code: "USAGE", message: `${message}; see ${command} --help`, exitCode: exitCodes.usage };
}
