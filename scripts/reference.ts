// Writes the pages of docs/reference from the settings, the metrics, the alert rules and the commands. With --check, it
// fails if one of them is out of date. What a page says about its subject belongs into that source, not into this file.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { root, setUp } from "./setup.ts";

await setUp();
const { addressFlags, flagOf, otherFlags, table: settings, variables } = await import("../dist/src/config/table.js");
const { metricTable } = await import("../dist/src/transport/api/monitoring/table.js");
const { generalNotes, sectionNotes } = await import("../dist/src/transport/api/monitoring/notes.js");
const { commandGroups, newProgram } = await import("../dist/src/cli/program.js");

const code = (text: string): string => `\`${text}\``;
const fenced = (language: string, text: string): string => `\`\`\`${language}\n${text}\n\`\`\``;
const wrapped = (text: string): string =>
  text
    .replace(/\s+/g, " ")
    .replace(/(.{1,120})(?: |$)/g, "$1\n")
    .trimEnd();

/** Plain text as Markdown. Variables, options and addresses become code, and no other character is markup. */
const prose = (text: string): string =>
  text.replace(
    /(`[^`]+`)|(\b[A-Z]+(?:_[A-Z]+)+(?:=\w+)?|(?<![\w-])--[a-z][\w-]*|https?:\/\/[\w:]+)|[<*[\\]/g,
    (found, span, name) => span ?? (name ? code(name) : `\\${found}`),
  );

const sentence = (text: string): string =>
  wrapped(prose(text.replace(/^./, (first) => first.toUpperCase()).replace(/\.?$/, ".")));

/** No lines if there are no rows. */
function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll("|", "\\|").replace(/\s+/g, " ")).join(" | ")} |`;
  return rows.length === 0 ? "" : [line(head), `|${"---|".repeat(head.length)}`, ...rows.map(line)].join("\n");
}

const opening = (title: string, source: string, guide: string): string[] => [
  `# ${title}`,
  wrapped(`This page is generated from ${source} by \`npm run generate\`. Do not edit it.`),
  wrapped(guide),
];

const settingsPage = (): string[] => [
  ...opening(
    "Settings reference",
    "`src/config/table.ts`",
    `[Configuration](../operate/CONFIGURATION.md) explains the settings that most nodes need. Durations and sizes can
    have [units](../operate/CONFIGURATION.md#value-formats-and-units).`,
  ),
  "## All settings",
  table(
    ["variable", "flag", "default", "description", "allowed values"],
    variables.map((variable) => {
      const { defaultValue, description, kind } = settings[variable];
      const shown = defaultValue === "" ? "–" : code(defaultValue);
      // The page mentions units once, above the table.
      const allowed = kind.accepts.replace(/^a (duration|size) .*? number of /, "");
      return [code(variable), code(`--${flagOf(variable)}`), shown, prose(description), prose(allowed)];
    }),
  ),
  "## Flags without a variable",
  table(
    ["flag", "description"],
    Object.entries({ ...addressFlags, ...otherFlags }).map(([flag, row]) => [
      code(`--${flag}`),
      prose(row.description),
    ]),
  ),
];

const metricsPage = (): string[] => [
  ...opening(
    "Metrics reference",
    "`src/transport/api/monitoring/table.ts` and `notes.ts`",
    "[Monitoring](../operate/MONITORING.md) shows how to collect these metrics.",
  ),
  ...generalNotes().map(wrapped),
  ...Object.entries(metricTable).flatMap(([title, metrics]) => [
    `## ${title}`,
    ...(sectionNotes()[title] ?? []).map(wrapped),
    table(
      ["metric", "type", "labels", "meaning"],
      metrics.map(({ name, type, labels, help }) => [code(name), type, labels.join(", "), prose(help)]),
    ),
  ]),
];

function alertsPage(): string[] {
  const source = "deploy/prometheus/rules.yml";
  const rules = readFileSync(join(root, source), "utf8").split("- alert: ").slice(1);
  const alerts = rules.map((rule) => {
    const name = rule.slice(0, rule.indexOf("\n"));
    const field = (key: string): string => {
      const value = new RegExp(`^ +${key}: (\\w+|".+")$`, "m").exec(rule)?.[1];
      if (value === undefined) throw new Error(`${source}: ${name} needs ${key}, on one line in double quotes`);
      return value.startsWith('"') ? JSON.parse(value) : value;
    };
    const remedy = `${field("runbook")} See the [procedure](${field("runbook_url").replace(/^docs/, "..")}).`;
    return { severity: field("severity"), blocks: [`### ${name}`, wrapped(field("description")), wrapped(remedy)] };
  });
  return [
    ...opening(
      "Alert reference",
      `[${code(source)}](../../${source})`,
      "[Monitoring](../operate/MONITORING.md#prometheus-alerts) explains the severities, and how to load the rules.",
    ),
    ...Map.groupBy(alerts, ({ severity }) => severity)
      .entries()
      .flatMap(([severity, group]) => [`## Severity: ${severity}`, ...group.flatMap(({ blocks }) => blocks)]),
  ];
}

/** The paragraphs that `--help` prints after the options. Commander has no getter for them. */
function helpNotes(command: Command): string[] {
  let text = "";
  command.configureHelp({ formatHelp: () => "" }).configureOutput({ writeOut: (part) => (text += part) });
  command.outputHelp();
  return text.split(/\n\n+/).flatMap((paragraph) => paragraph.replace(/^\n+/, "").trimEnd() || []);
}

/** Indented lines are a list or an example, whose layout matters. */
const noteBlock = (note: string): string => (/^ /m.test(note) ? fenced("text", note) : wrapped(prose(note)));

function optionsOf(command: Command): string {
  const help = command.createHelp();
  const options = help.visibleOptions(command).filter(({ long }) => long !== "--help" || command.parent === null);
  return table(
    ["option", "description"],
    options.map((option) => [code(help.optionTerm(option)), prose(help.optionDescription(option))]),
  );
}

function commandBlocks(command: Command, parents: readonly string[] = []): string[] {
  const help = command.createHelp();
  const path = [...parents, command.name()];
  return [
    `##${"#".repeat(path.length)} ${path.join(" ")}`,
    sentence(command.description()),
    command.commands.length > 0 ? "" : fenced("text", help.commandUsage(command)),
    table(
      ["argument", "description"],
      help.visibleArguments(command).map((each) => [code(each.name()), prose(help.argumentDescription(each))]),
    ),
    optionsOf(command),
    ...helpNotes(command).map(noteBlock),
    ...command.commands.flatMap((inner) => commandBlocks(inner, path)),
  ];
}

function commandsPage(): string[] {
  const program = newProgram();
  const groups = Object.entries(commandGroups);
  return [
    ...opening(
      "Command reference",
      "the `--help` texts in `src/cli`",
      `The [command line guide](../use/CLI.md) has examples, and the [settings reference](SETTINGS.md) has the flags of
      \`serve\`.`,
    ),
    table(
      ["task", "commands"],
      groups.map(([title, names]) => [title, names.map((name) => `[${code(name)}](#${name})`).join(", ")]),
    ),
    "## Global options",
    optionsOf(program),
    // A first line such as "Exit codes:" becomes a heading.
    ...helpNotes(program).flatMap((note) => {
      const [, title, body = note] = /^(.+):\n([\s\S]+)/.exec(note) ?? [];
      return [title === undefined ? "" : `## ${title}`, noteBlock(body)];
    }),
    ...groups.flatMap(([title, names]) => [
      `## ${title}`,
      ...program.commands.filter((each) => names.includes(each.name())).flatMap((each) => commandBlocks(each)),
    ]),
  ];
}

const pages = { SETTINGS: settingsPage(), METRICS: metricsPage(), ALERTS: alertsPage(), COMMANDS: commandsPage() };
mkdirSync(join(root, "docs/reference"), { recursive: true });
for (const [name, blocks] of Object.entries(pages)) {
  const [path, text] = [`docs/reference/${name}.md`, `${blocks.filter(Boolean).join("\n\n")}\n`];
  if (!process.argv.includes("--check")) writeFileSync(join(root, path), text);
  else if (readFileSync(join(root, path), "utf8") !== text) throw new Error(`${path} is out of date`);
}
