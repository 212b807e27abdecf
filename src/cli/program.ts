// The definition of the command line: all commands, in the order of the help text.

import type { Command } from "commander";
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

export function newProgram(): Command {
  const program = newRoot();
  program
    .command("serve")
    .description("run a node, or with --check only validate its settings; `lockmgr serve --help` lists them")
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
  return program;
}
