// The command line of `npm run migrate`: arguments, output and exit codes, which are those of a node.

import { resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { exitCodes, StartError } from "../../src/host/io-actor.ts";
import { buildRelease, ReleaseError } from "../releases.ts";
import { migrate } from "./migration.ts";

function parseRemembered(text: string): number {
  const value = Number(text);
  if (Number.isInteger(value) && value >= 1024 && value <= 100_000_000) return value;
  throw new InvalidArgumentError("It must be a whole number from 1024 to 100000000.");
}

const program = new Command("npm run migrate --")
  .description(
    "Writes the data of a stopped cluster of release b606a57 as a backup for `lockmgr snapshot restore`. The " +
      "directories are not changed. tools/migrate/README.md has the steps.",
  )
  .usage("[options] <file> <directory...>")
  .argument("[file]", "the backup; it must not exist yet")
  .argument("[directory...]", "the DATA_DIR of every node, or a copy; at least one of each region")
  .option("--prepare", "only build the old release, so that this need not be done while the service is down")
  .addOption(
    new Option("--requests-remembered <n>", "the REQUESTS_REMEMBERED of the old nodes, if it was set")
      .env("REQUESTS_REMEMBERED")
      .argParser(parseRemembered)
      .default(131_072),
  )
  .showHelpAfterError()
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : exitCodes.usage))
  .parse();

// npm runs a script in the root of the checkout. Other scripts pass their own INIT_CWD on to their children.
const typedIn = (process.env.npm_lifecycle_event === "migrate" && process.env.INIT_CWD) || process.cwd();
const [file = "", ...paths] = program.args.map((path) => resolve(typedIn, path));
const { prepare = false, requestsRemembered } = program.opts<{ prepare?: true; requestsRemembered: number }>();
if (prepare && program.args.length > 0) program.error("error: --prepare takes no file or directory");
if (!prepare && paths.length === 0) program.error("error: give the new backup file, and at least one directory");

function exitCodeOf(error: unknown): number {
  if (error instanceof StartError) return error.exitCode;
  if (error instanceof ReleaseError) return exitCodes.unavailable;
  if (error instanceof Error && "syscall" in error) return exitCodes.io;
  throw error;
}

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

async function save(): Promise<void> {
  const { summary, warnings } = await migrate({ file, paths, requestsRemembered });
  for (const warning of warnings) console.error(`migrate: warning: ${warning}`);
  console.log(`saved ${counted(summary.locks, "lock")} and ${counted(summary.leases, "lease")} to ${file}`);
  console.log(`next, for every node: lockmgr snapshot restore ${file} --data-dir NEW`);
}

try {
  if (prepare) console.log(`release b606a57 is built in ${await buildRelease("b606a57")}`);
  else await save();
} catch (error) {
  process.exitCode = exitCodeOf(error);
  console.error(`migrate: ${(error as Error).message}`);
}
