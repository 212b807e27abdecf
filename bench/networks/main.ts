// `npm run bench -- networks`: pairs per second through the client libraries across zones and regions, against those of
// etcd and ZooKeeper, and against the limit that the network sets. It knows no targets.

import { readFileSync, writeFileSync } from "node:fs";
import { buildClients } from "../libraries/clients.ts";
import { exitIfMissing } from "../libraries/languages.ts";
import { parsed } from "../options.ts";
import { prepareRuntime } from "../runtime.ts";
import { markdownOf, roundsRatioText } from "../table.ts";
import { enterNetwork } from "./delay.ts";
import { help, readOptions } from "./options.ts";
import { chartOf, type Result, resultTable } from "./results.ts";
import { measureNetwork, type Programs } from "./rounds.ts";

const options = parsed(readOptions, help);
const results: Result[] = options.from === null ? await measure() : read(options.from);
console.log("\nMedians, and in parentheses the lowest and the highest ratio of a round\n");
console.log(markdownOf(resultTable(results), 3));
if (options.chart !== null) writeFileSync(options.chart, chartOf(results));

function inOrder(one: Result, other: Result): number {
  const orderOf = (result: Result) =>
    options.cases.findIndex(({ place, row }) => place.title === result.place && row.title === result.row);
  return orderOf(one) - orderOf(other);
}

function read(files: readonly string[]): Result[] {
  const all = files.flatMap((file): Result[] => JSON.parse(readFileSync(file, "utf8")));
  return [...new Map(all.map((result) => [`${result.place}: ${result.row}`, result])).values()].sort(inOrder);
}

async function prepare(): Promise<Programs> {
  const languages = [...new Set(options.cases.map(({ row }) => row.language))];
  exitIfMissing(languages, options.against);
  await prepareRuntime();
  const commands: Record<string, string[]> = {};
  for (const { name, build } of languages) commands[name] = await build();
  return { commands, clients: options.cases.some(({ row }) => row.hasOwnClients) ? await buildClients() : "" };
}

async function measure(): Promise<Result[]> {
  const programs = await enterNetwork(prepare);
  const { cases, save } = options;
  const all: Result[] = [];
  for (const network of new Set(cases.map(({ place }) => place.network))) {
    for await (const result of measureNetwork(network, options, programs)) {
      all.push(result);
      all.sort(inOrder);
      const ratio = roundsRatioText(result.ours, result.theirs);
      console.log(`${all.length}/${cases.length}  ${result.place}: ${result.row}: ${ratio}`);
      // After each row, so that an interrupted run keeps its figures.
      if (save !== null) writeFileSync(save, `[\n${all.map((each) => JSON.stringify(each)).join(",\n")}\n]\n`);
    }
  }
  return all;
}
