// The methods that find mutants: seeds of the simulator in its different modes, and the scripted stories. All of them
// also run on the service as it ships, and must find nothing there.

import { type Mode, planFor } from "../command/seed-job.ts";
import { planOf, seedAbout } from "../plans/plan.ts";
import { simulate } from "../simulation.ts";
import * as counters from "./stories-counters.ts";
import * as disks from "./stories-disks.ts";
import * as elections from "./stories-elections.ts";
import * as founding from "./stories-founding.ts";
import * as hangs from "./stories-hangs.ts";
import * as leaderTime from "./stories-leader-time.ts";
import * as leases from "./stories-leases.ts";
import * as levels from "./stories-levels.ts";
import * as logs from "./stories-logs.ts";
import * as members from "./stories-members.ts";
import * as neighbours from "./stories-neighbours.ts";
import * as pauses from "./stories-pauses.ts";
import * as queues from "./stories-queues.ts";
import * as raft from "./stories-raft.ts";
import * as regions from "./stories-regions.ts";
import * as repeats from "./stories-repeats.ts";
import * as sdk from "./stories-sdk.ts";
import * as slowDisks from "./stories-slow-disks.ts";
import * as snapshots from "./stories-snapshots.ts";

/** Runs one seed, and returns the broken rule or null. */
type Hunter = (seed: number) => string | null;
type Story = (seed: number) => unknown;

/** A story fails by throwing. */
const ofStory =
  (tell: Story): Hunter =>
  (seed) => {
    try {
      tell(seed);
      return null;
    } catch (error) {
      return (error as Error).message;
    }
  };

const { churn: _, ...ofRaft } = raft;

/** Scripted stories, by name. */
export const stories = {
  ...ofRaft,
  ...elections,
  ...logs,
  ...snapshots,
  ...hangs,
  ...pauses,
  ...leases,
  ...leaderTime,
  ...repeats,
  ...queues,
  ...regions,
  ...members,
  ...levels,
  ...disks,
  ...slowDisks,
  ...founding,
  ...neighbours,
  ...counters,
  ...sdk,
} as const;

/** `seeds` are the drawn plans without a recording, and `installs` those of them that install snapshots. */
export type HunterName = "seeds" | "installs" | Exclude<Mode, "all"> | keyof typeof stories;

const isStory = (name: HunterName): name is keyof typeof stories => name in stories;

export function hunterNamed(name: HunterName): Hunter {
  if (isStory(name)) return ofStory(stories[name]);
  return (seed) => {
    const plan =
      name === "seeds" ? planOf(seed) : name === "installs" ? planOf(seedAbout("installs", seed)) : planFor(name, seed);
    return simulate(seed, { plan }).violation?.message ?? null;
  };
}
