// The definition of the command line: all commands, and their groups in the help text.

import type { Command } from "commander";
import { addFenceSqlCommand } from "./commands/fence-sql.ts";
import { addLockCommands } from "./commands/locks.ts";
import { addLogLevelCommand } from "./commands/log-level.ts";
import { addMemberCommands } from "./commands/members.ts";
import { addOperatorCommands } from "./commands/operator.ts";
import { addSnapshotCommands } from "./commands/snapshot.ts";
import { addStatusCommand } from "./commands/status.ts";
import { addStreamCommands } from "./commands/streams.ts";
import { addTokenCommand } from "./commands/token.ts";
import { addUsageCommand } from "./commands/usage.ts";
import { addCompletionCommand } from "./completion.ts";
import { usageError } from "./exit.ts";
import { addHistoryCommand } from "./history/history.ts";
import { addInitCommands } from "./init/definition.ts";
import { newRoot } from "./root.ts";
import { addRunCommand } from "./run/definition.ts";
import { addTopCommand } from "./top/top.ts";

/** The headings of the help text with their commands, in the order in which it lists them. */
export const commandGroups: Readonly<Record<string, readonly string[]>> = {
  "Take locks": ["run", "acquire", "release", "elect"],
  "Fence writes": ["fence-sql"],
  "Inspect locks": ["ls", "check", "verify", "waiters", "watch", "top", "history"],
  Intervene: ["yield", "force-release", "cancel", "lease"],
  "Run and monitor nodes": ["serve", "health", "status", "usage", "log-level"],
  "Set up and change a cluster": ["init", "add-node", "remove-node", "add-proxy", "member", "leader"],
  "Back up and restore": ["snapshot", "restore-cluster"],
  "Manage access": [
    "add-principal",
    "remove-principal",
    "replace-token",
    "confirm-tokens",
    "token",
    "renew-certificates",
    "replace-ca",
  ],
  "Set up your shell": ["completion"],
};

/** Throws for a command without a group, so that no test of the command line passes until it has one. */
export function groupCommands(program: Command): Command {
  for (const command of program.commands) {
    const heading = Object.keys(commandGroups).find((each) => commandGroups[each]?.includes(command.name()));
    if (heading === undefined) throw new Error(`the command ${command.name()} is missing in commandGroups`);
    command.helpGroup(`${heading}:`);
  }
  // The parser takes the order of both groups and commands from this list.
  const order = Object.values(commandGroups).flat();
  (program.commands as Command[]).sort((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()));
  return program;
}

export function newProgram(): Command {
  const program = newRoot();
  program
    .command("serve")
    .description("run a node, or validate its settings with --check; see `lockmgr serve --help`")
    .allowUnknownOption()
    .allowExcessArguments()
    // main.ts starts the node before the command line is parsed, if `serve` is the first word.
    .action(() => {
      throw usageError("serve takes no options before it: lockmgr serve [SETTINGS]");
    });
  addInitCommands(program);
  addRunCommand(program);
  addLockCommands(program);
  addStreamCommands(program);
  addFenceSqlCommand(program);
  addHistoryCommand(program);
  addTopCommand(program);
  addOperatorCommands(program);
  addMemberCommands(program);
  addSnapshotCommands(program);
  addStatusCommand(program);
  addUsageCommand(program);
  addLogLevelCommand(program);
  addTokenCommand(program);
  addCompletionCommand(program);
  return groupCommands(program);
}
