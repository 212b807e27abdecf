// The arguments and options of `lockmgr run`.

import { type Command, Option } from "commander";
import { setAction } from "../command.ts";
import { addModeOptions } from "../mode-options.ts";
import { run } from "./run.ts";

const runHelp = `
On a terminal, the command shares the process group of run, so password prompts and job control work. Otherwise it gets
its own session. Node.js resets ignored signals other than HUP and raises the soft limit of open files; put "env
--ignore-signal=INT" or "prlimit --nofile=1024:" before the command to undo that. NODE_OPTIONS also applies to run.

HUP, USR1 and USR2 go to the command's process group, or with --forward-to command only to the command. Any forwarded
signal aborts a wait for the lock.

--leave-daemons applies only after the command has exited on its own, and run still waits for "job &" and "nohup job &".
Redirect a daemon's output, or a pipe waits for it. Without /proc, as on macOS, run sees only the command's process
group.

Deadlocks are detected among the outer runs that LOCK_PARENTS lists, so sudo and "env -i" hide them.

A step of a pipeline replaces its ticket file atomically, so the directory must be writable. It keeps the owner and
metadata of its ticket; all other options apply to one step.

If both run and its watchdog are stopped or killed, nothing enforces the deadline. A suspended run cannot notice that an
operator has ended its lock. Only the fencing token protects the resource then.`;

export function addRunCommand(program: Command): void {
  const runCommand = program
    .command("run <name> [command...]")
    .usage("[options] NAME -- COMMAND [ARG…]")
    .description("hold a lock while a command runs, and stop the command if the lock is lost")
    .addHelpText("after", runHelp)
    .option(
      "--lock <name>",
      "additional lock in the same mode; repeatable; all locks are acquired atomically",
      (name: string, earlier: readonly string[] = []) => [...earlier, name],
    )
    .option(
      "--ticket <ticket>",
      "take over the locks from --detach without waiting, with their owner and metadata unless you set others; " +
        "exit with 12 if the ticket is used or has expired",
    )
    .option(
      "--detach <duration>",
      "after the command, keep the locks this long for the next step of a pipeline; requires --save-ticket",
    )
    .option("--save-ticket <file>", "file that gets the ticket for the next step; requires --detach")
    .option("-w, --wait <duration>", "wait timeout, as a duration or in seconds; 0 does not wait (default: forever)")
    .option(
      "--standby",
      "wait as a candidate in an election, so that a long wait raises no alert and shows no blocker in the console",
    )
    .option(
      "--hold-at-least <duration>",
      "minimum hold, for cron jobs: keep the lock unavailable this long after the grant; implies --wait 0",
      "0",
    )
    .option(
      "--hold-at-most <duration>",
      "maximum hold time: stop the command this long after the grant, then release the lock (default: none)",
    )
    .option(
      "--ttl <duration>",
      "lease TTL: how long the lock lasts without a renewal; use 1m for long jobs " +
        '(default: "10s"; with --detach or --ticket "1m", or LEASE_MAX_TTL_MS if that is lower)',
    )
    .option("--grace <duration>", "grace period between SIGTERM and SIGKILL when stopping the command", "5s")
    .addOption(
      new Option(
        "--forward-to <target>",
        "where to forward signals: to all processes, or to the command first and the rest after it exits",
      )
        .choices(["all", "command"])
        .default("all"),
    )
    .option("--delay <duration>", "lock-delay: how long the lock stays unavailable if it is lost", "0")
    .option(
      "--leave-daemons",
      "if the command exits on its own, release the lock and leave its daemons (setsid) running",
    );
  setAction(addModeOptions(runCommand), run);
}
