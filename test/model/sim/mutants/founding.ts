// Bugs in the decision which cluster a node belongs to.

import type { Mutants } from "./mutant.ts";

const [phases, rules] = ["actors/founding/receive.ts", "actors/founding/other-cluster.ts"];
const created = { seeds: 5, says: /there is one cluster|a term has one leader/ } as const;
const goesOn = { seeds: 10, says: /a second cluster gives way/ } as const;
const disturbed = { seeds: 5, says: /a neighbour never costs a serving cluster its quorum/ } as const;

export const foundingMutants: Mutants = {
  "peers-not-asked": {
    bug: "an empty node helps to found a cluster before its peers have responded",
    file: phases,
    search: "if (phase.places.size > 0) return progress;",
    hunts: [{ by: "rejectedByCluster", ...created }],
  },
  "rejection-ignored": {
    bug: "an empty node founds a cluster although a member has rejected it",
    file: phases,
    search: "if (hasCluster && restoreIdOf(config) === null) return onClusterFound(state, place);",
    hunts: [{ by: "rejectedByCluster", ...created }],
  },
  "never-ignored": {
    bug: "a node with CREATE_CLUSTER=false founds a cluster if it finds none",
    file: phases,
    search: 'return { type: "waiting", hasFoundCluster: false };',
    replace: 'return { type: "asking", places: new Set([ownPort]) };',
    hunts: [{ by: "neverFounding", ...created }],
  },
  "founders-do-not-listen": {
    bug: "founders that reach each other create a cluster before the members have had time to call",
    file: phases,
    search: "new Set([ownPort, ",
    replace: "new Set([...(hasPeers(config) ? [] : [ownPort]), ",
    hunts: [{ by: "foundersCalledInTime", at: 2, seeds: 20, says: /founders that are called create no cluster/ }],
  },
  "founders-never-give-way": {
    bug: "only a node that was started alone gives way",
    file: rules,
    search: "return isFounder && ",
    replace: "return false && ",
    hunts: [{ by: "foundersLoseDisks", ...goesOn }],
  },
  "lone-founder-stays": {
    bug: "a node that has created a cluster alone gives way only to a cluster with a leader",
    file: rules,
    search: "if (theirs.isCaller && ",
    replace: "if (false && ",
    hunts: [{ by: "loneFounderWithEarlyClock", ...goesOn }],
  },
  "healed-node-gives-way": {
    bug: "a node gives way to the second cluster, from which it has returned",
    file: rules,
    search: " && cluster.voters.every((voter) => isNamedIn(membership, voter))",
    hunts: [{ by: "healedFounderIsCalled", seeds: 3, says: /the first cluster serves/ }],
  },
  "stray-caller-not-told": {
    bug: "a second cluster gives way only if the first one can call it",
    file: phases,
    search: 'isShown ? "showCluster"',
    replace: 'false ? "showCluster"',
    hunts: [{ by: "foundersMove", ...goesOn }],
  },
  "namesakes-stop-cluster": {
    bug: "founders give way to a serving cluster with the same names",
    file: rules,
    search: " && hasQuorumOutside(theirs, membership)",
    hunts: [
      { by: "stagingCalls", ...disturbed },
      { by: "drillCalls", ...disturbed },
    ],
  },
  "leftover-stops-cluster": {
    bug: "founders give way to a cluster without a leader",
    file: rules,
    search: "hasLeader && toNode",
    replace: "toNode",
    hunts: [{ by: "leftoverCalls", ...disturbed }],
  },
  "listed-name-stops-cluster": {
    bug: "founders give way to a cluster in which they have never run",
    file: rules,
    search: " && !isTargetNew",
    hunts: [{ by: "renamedDrillCalls", ...disturbed }],
  },
  "never-gives-way": {
    bug: "a node with CREATE_CLUSTER=false gives way",
    file: rules,
    search: 'node.founding === "afterAsking" && ',
    hunts: [{ by: "largeStagingCalls", ...disturbed }],
  },
  "reused-address-stops-cluster": {
    bug: "founders give way to any node that responds at the address of a member",
    file: rules,
    search: "if (!theirs.isCaller && ",
    replace: "if (false && ",
    hunts: [{ by: "largeStagingIsCalled", ...disturbed }],
  },
  "restored-node-gives-way": {
    bug: "a restored node that serves gives way to the cluster that it replaces",
    file: rules,
    search: 'phase.type !== "member" && ',
    hunts: [{ by: "restoreBesideFormerCluster", seeds: 3, says: /a restored node serves/ }],
  },
  "restored-member-starts": {
    bug: "a restored node starts beside the serving cluster of which it is a member",
    file: rules,
    search: 'phase.type !== "member" && ',
    replace: "false && ",
    hunts: [
      { by: "restoreBesideFormerCluster", seeds: 3, says: /a restored member of a serving cluster does not start/ },
    ],
  },
  "stranger-not-reported": {
    bug: "two clusters reject each other in silence",
    file: phases,
    search: "isStranger ? ",
    replace: "false ? ",
    hunts: [{ by: "lateFounderStrays", seeds: 3, says: /a split brain is reported/ }],
  },
  "tokens-rise-once": {
    bug: "tokens rise only at a contact, although the stranger issues more afterwards",
    file: "actors/raft/absences.ts",
    search: "< strangerMs",
    replace: "< 0",
    hunts: [{ by: "stagingCalls", seeds: 3, says: /tokens rise to the clock after a contact/ }],
  },
};
