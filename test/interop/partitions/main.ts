// The rules for docs/use/PARTITIONS.md. The programs in examples/partitions run with their default timeouts.

import { type Cluster, withCluster } from "../../support/nodes/cluster.ts";
import type { Report } from "../../support/report.ts";
import { despiteStalls } from "../../support/stalls.ts";
import { languages } from "../clients/languages.ts";
import { playCopiedWorker, playCounts, playCrashLoop, playLostData } from "./accidents.ts";
import { playChanges } from "./changes.ts";
import { type Fleet, withFleet } from "./fleet.ts";
import { playProbe } from "./probe.ts";
import { buildProgram, type Language, type Program } from "./programs.ts";

interface Rule {
  readonly name: string;
  readonly partitions: number;
  /** Default: 1. */
  readonly nodes?: number;
  readonly play: (fleet: Fleet, cluster: Cluster) => Promise<void>;
}

export async function runPartitions(report: Report, word: string): Promise<void> {
  const programs = new Map<Language, Program>();
  for (const language of Object.keys(languages) as Language[]) {
    const { command, reason } = await languages[language].driver();
    if (command === null) report.skip(`partitions: ${language}`, reason);
    else programs.set(language, await buildProgram(language));
  }
  const rules: Rule[] = [
    ...[64, 2_000].map(
      (partitions): Rule => ({
        name: `a mixed fleet with ${partitions} partitions has even shares, no overlap and the fewest moves`,
        partitions,
        nodes: 3,
        play: (fleet, cluster) => playChanges(cluster, fleet, programs),
      }),
    ),
    ...[...programs].flatMap(([language, program]) => rulesOf(language, program)),
  ];
  const chosen = rules.filter(({ name }) => name.includes(word));
  if (chosen.length === 0) throw new Error(`no rule for partitions contains "${word}"`);
  for (const { name, partitions, nodes = 1, play } of chosen) {
    const check = () =>
      withCluster({ size: nodes }, (cluster) => withFleet(cluster, partitions, (fleet) => play(fleet, cluster)));
    await report.rule(`partitions: ${name}`, () => despiteStalls(name, check));
  }
}

function rulesOf(language: Language, program: Program): Rule[] {
  const rules: Rule[] = [
    {
      name: `${language}: a wrong number of partitions is rejected, and a worker too many stands by`,
      partitions: 1,
      play: (fleet) => playCounts(fleet, program),
    },
    {
      name: `${language}: a worker that crashes again and again costs at most its own share`,
      partitions: 6,
      play: async (fleet) => playCrashLoop(fleet, await buildProgram("typescript"), program),
    },
    {
      name: `${language}: a worker shares a group with one that has copied the example of the last release`,
      partitions: 4,
      play: async (fleet) => playCopiedWorker(fleet, program, await buildProgram(language, { isReleased: true })),
    },
    {
      name: `${language}: a worker starts a new watch after the service has lost its data`,
      partitions: 2,
      play: (fleet, cluster) => playLostData(cluster, fleet, program),
    },
  ];
  if (language !== "typescript") return rules;
  const name = "a hung process keeps its locks, and only it fails the liveness probe";
  return [...rules, { name, partitions: 2, play: (fleet) => playProbe(fleet, program) }];
}
