// All mutants.

import { counterMutants } from "./counters.ts";
import { diskMutants } from "./disks.ts";
import { electionMutants } from "./elections.ts";
import { foundingMutants } from "./founding.ts";
import { keeperMutants } from "./keeper.ts";
import { leaderTimeMutants } from "./leader-time.ts";
import { leaseMutants } from "./leases.ts";
import { levelMutants } from "./levels.ts";
import { lockMutants } from "./locks.ts";
import { memberMutants } from "./members.ts";
import type { Mutant, Mutants } from "./mutant.ts";
import { principalMutants } from "./principals.ts";
import { queueMutants } from "./queues.ts";
import { raftMutants } from "./raft.ts";
import { regionMutants } from "./regions.ts";
import { ticketMutants } from "./tickets.ts";
import { transportMutants } from "./transport.ts";

const groups: readonly Mutants[] = [
  raftMutants,
  electionMutants,
  regionMutants,
  memberMutants,
  levelMutants,
  diskMutants,
  foundingMutants,
  counterMutants,
  leaseMutants,
  leaderTimeMutants,
  lockMutants,
  queueMutants,
  ticketMutants,
  principalMutants,
  transportMutants,
  keeperMutants,
];

export const mutants: readonly Mutant[] = groups.flatMap((group) =>
  Object.entries(group).map(([name, mutant]) => ({ name, ...mutant })),
);
