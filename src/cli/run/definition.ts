// The arguments and options of `lockmgr run`.

import { type Command, Option } from "commander";
import { setAction } from "../command.ts";
import { addModeOptions } from "../mode-options.ts";
import { run } from "./run.ts";

export function addRunCommand(program: Command): void {
  const runCommand = program
    .command("run <name> [command...]")
    .usage("[options] NAME -- COMMAND [ARG…]")
    .description("hold a lock while a command runs; if the lock is lost, the command is stopped")
    .option(
      "--lock <name>",
      "a further lock, in the same mode; can be repeated: all locks are taken at once, or none",
      (name: string, earlier: readonly string[] = []) => [...earlier, name],
    )
    .option(
      "--ticket <ticket>",
      "take over the locks of acquire --detach, without waiting; exit code 12 if it is spent",
    )
    .option("-w, --wait <duration>", "how long to wait for the lock; a number means seconds (default: no limit)")
    .option(
      "--hold-at-least <duration>",
      "for cron jobs: keep the lock unavailable until this long after the start, and do not wait for it",
      "0",
    )
    .option(
      "--hold-at-most <duration>",
      "for jobs that may hang: stop the command this long after the grant, then release the lock (default: no limit)",
    )
    .option(
      "--ttl <duration>",
      "how long the lock outlasts a crash of lockmgr or an outage of the service; 1m suits long jobs",
      "10s",
    )
    .option("--grace <duration>", "time between SIGTERM and SIGKILL when the command is stopped", "5s")
    .addOption(
      new Option(
        "--forward-to <target>",
        "who gets a signal that run receives: all processes, or the command alone and the others when it has ended",
      )
        .choices(["all", "command"])
        .default("all"),
    )
    .option("--delay <duration>", "how long the lock stays unavailable after it was lost", "0")
    .option(
      "--leave-daemons",
      "when the command ends by itself, neither wait for nor signal processes in a session of their own; " +
        "or set LOCKMGR_LEAVE_DAEMONS=true",
    );
  setAction(addModeOptions(runCommand), run);
}
