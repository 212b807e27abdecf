// `npm run bench -- networks`: pairs per second through the client libraries across zones and regions, against those of
// etcd and ZooKeeper, and against the limit that the network sets. It knows no targets.

import { readFileSync, writeFileSync } from "node:fs";
import { exitIfMissing } from "../libraries/languages.ts";
import { parsed } from "../options.ts";
import { prepareRuntime } from "../runtime.ts";
import { markdownOf, roundsRatioText } from "../table.ts";
import { enterNetwork } from "./delay.ts";
import { help, readOptions } from "./options.ts";
import { chartOf, type Result, resultTable } from "./results.ts";
import { type Commands, measureNetwork } from "./rounds.ts";

const options = parsed(readOptions, help);
const results: Result[] = options.from === null ? await measure() : JSON.parse(readFileSync(options.from, "utf8"));
console.log("\nMedians, and in parentheses the lowest and the highest ratio of a round\n");
console.log(markdownOf(resultTable(results), 3));
if (options.chart !== null) writeFileSync(options.chart, chartOf(results));

async function prepare(): Promise<Commands> {
  const languages = [...new Set(options.cases.map(({ row }) => row.language))];
  exitIfMissing(languages, options.against);
  await prepareRuntime();
  const commands: Record<string, string[]> = {};
  for (const { name, build } of languages) commands[name] = await build();
  return commands;
}

async function measure(): Promise<Result[]> {
  const commands = await enterNetwork(prepare);
  const { cases, save } = options;
  const orderOf = (result: Result) =>
    cases.findIndex(({ place, row }) => place.title === result.place && row.title === result.row);
  const all: Result[] = [];
  for (const network of new Set(cases.map(({ place }) => place.network))) {
    for await (const result of measureNetwork(network, options, commands)) {
      all.push(result);
      all.sort((one, other) => orderOf(one) - orderOf(other));
      const ratio = roundsRatioText(result.ours, result.theirs);
      console.log(`${all.length}/${cases.length}  ${result.place}: ${result.row}: ${ratio}`);
      // After each row, so that an interrupted run keeps its figures.
      if (save !== null) writeFileSync(save, `[\n${all.map((each) => JSON.stringify(each)).join(",\n")}\n]\n`);
    }
  }
  return all;
}
