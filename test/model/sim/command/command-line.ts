// What the commands `sim`, `explore` and `mutants` have in common: help, and errors for bad arguments.

import { Command, InvalidArgumentError } from "commander";

/** A command that prints its options for `--help`, and exits with code 64 after a bad argument. */
export const command = (script: string, description: string): Command =>
  new Command(`npm run ${script} --`)
    .description(description)
    .showHelpAfterError(`"npm run ${script} -- --help" lists the options.`)
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 64));

/** Parses the value of an option as a whole number. */
export const atLeast =
  (min: number) =>
  (text: string): number => {
    if (/^\d{1,15}$/.test(text) && Number(text) >= min) return Number(text);
    throw new InvalidArgumentError(`Expected a whole number of at least ${min}.`);
  };
