// The program behind `.ci/run`, which describes the arguments.

import { availableParallelism, constants } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { cacheDirectory, root } from "../releases.ts";
import { affectedBy, changedSince, readFiles } from "./inputs.ts";
import { allowedByDefault, isNeed, type Need, remedies } from "./needs.ts";
import { type Part, parts } from "./parts.ts";
import { runParts } from "./run.ts";

const { values, positionals: words } = parseArguments();
const usual = parts.filter(({ when }) => when !== "nightly");
const groups = new Map<string, readonly Part[]>([
  ["required", parts.filter(({ isRequired }) => isRequired)],
  ["all", usual],
  ["nightly", parts.filter(({ when }) => when === "nightly")],
  ...parts.map((part) => [part.name, [part]] as const),
]);
const secondsMax = Number(process.env.CI_SECONDS_MAX || 14_400);

function refuse(problem: string): never {
  console.error(problem);
  process.exit(64);
}

function parseArguments() {
  const options = {
    list: { type: "boolean" },
    force: { type: "boolean" },
    since: { type: "string" },
    "allow-missing": { type: "string", multiple: true },
  } as const;
  try {
    return parseArgs({ options, allowPositionals: true });
  } catch (error) {
    const usage = "[--list] [--force] [--since COMMIT] [--allow-missing NEED,…] [required | all | nightly | PART…]";
    refuse(`${(error as Error).message}\nusage: .ci/run ${usage}`);
  }
}

const needOf = (name: string): Need =>
  isNeed(name) ? name : refuse(`unknown need: ${name} (expected ${Object.keys(remedies).join(", ")})`);
const allowed = (values["allow-missing"] ?? []).flatMap((names) => names.split(",")).map(needOf);

function affectedSince(base: string): Part[] {
  try {
    return affectedBy(changedSince(root, base), parts, readFiles(root));
  } catch (error) {
    refuse(
      `invalid --since: "${base}" (expected a commit or branch, such as origin/main)\n${(error as Error).message}`,
    );
  }
}

const defaultGroup = values.list && values.since === undefined ? "all" : "required";
const named = (words.length > 0 ? words : [defaultGroup]).flatMap(
  (word) => groups.get(word) ?? refuse(`unknown part: ${word} (expected ${[...groups.keys()].join(", ")})`),
);
const selected = [...new Set([...named, ...(values.since === undefined ? [] : affectedSince(values.since))])];

if (values.list) {
  console.log(JSON.stringify(selected.map(({ name }) => name)));
} else {
  if (!(secondsMax > 0)) refuse(`invalid CI_SECONDS_MAX: ${process.env.CI_SECONDS_MAX} (expected a number above 0)`);
  // The handlers of "exit" end the running commands.
  for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"] as const) {
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  }
  console.log(`lockmgr: .ci/run ${words.join(" ")} (node ${process.version}, ${availableParallelism()} cores)`);
  const hasPassed = await runParts({
    root,
    table: parts,
    selected,
    usesPasses: !values.force && (words.includes("all") || values.since !== undefined),
    allowed: [...new Set([...allowedByDefault, ...allowed])],
    passesFolder: join(cacheDirectory, "passes"),
    limitMs: secondsMax * 1_000,
    print: console.log,
  });
  // A process that a command has left behind may still hold its pipes.
  process.stdout.write("", () => process.exit(hasPassed ? 0 : 1));
}
