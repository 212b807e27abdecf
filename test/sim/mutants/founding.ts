// Bugs in the decision which cluster a node belongs to.

import type { Mutants } from "./mutant.ts";

const [phases, rules] = ["actors/founding/receive.ts", "actors/founding/other-cluster.ts"];
const created = { seeds: 5, says: /there is one cluster|a term has one leader/ } as const;
const goesOn = { seeds: 10, says: /a second cluster gives way/ } as const;
const wrongOneStops = { seeds: 10, says: /the first cluster serves/ } as const;

export const foundingMutants: Mutants = {
  "peers-not-asked": {
    bug: "an empty node helps to found a cluster before its peers have responded",
    file: phases,
    search: " || phase.places.size > 0",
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
    search: "isSecond(config, membership, theirs, theirs.uid)",
    replace: "false",
    hunts: [{ by: "foundersLoseDisks", ...goesOn }],
  },
  "early-clocks-believed": {
    bug: "a second cluster gives way only if its clocks were right",
    file: rules,
    search: "hasMoved && !hasCallerMoved && theirs.toNode !== null",
    replace: "false",
    hunts: [{ by: "foundersWithEarlyClocks", ...goesOn }],
  },
  "healed-node-gives-way": {
    bug: "a cluster gives way to the second one, from which one of its nodes has returned",
    file: rules,
    search: " && mayHaveFounded(config, membership)",
    hunts: [{ by: "healedFounderIsCalled", ...wrongOneStops }],
  },
  "stray-founder-obeyed": {
    bug: "a cluster gives way to its own founders, whose clocks were behind when they created a second one",
    file: rules,
    search: "if (hasCallerMoved && !hasMoved && theirs.mayHaveFounded) return false;",
    hunts: [{ by: "removedFounderWithEarlyClock", ...wrongOneStops }],
  },
  "removed-founders-not-told": {
    bug: "a second cluster stays if the first one has removed all its nodes",
    file: rules,
    search: " || config.cluster.voters.includes(theirs.node)",
    hunts: [{ by: "onlyRemovedFoundersReturn", ...goesOn }],
  },
  "lone-founder-stays": {
    bug: "a node that has created a cluster alone gives way only if its clock was right",
    file: rules,
    search: '? "node" : null',
    replace: "? null : null",
    hunts: [{ by: "loneFounderWithEarlyClock", ...goesOn }],
  },
  "other-founders-not-told": {
    bug: "only the node that the first cluster names gives way",
    file: phases,
    search: 'who === "cluster" ? others : []',
    replace: "[]",
    hunts: [{ by: "removedFoundersReturn", ...goesOn }],
  },
  "stray-caller-not-told": {
    bug: "a second cluster gives way only if the first one can call it",
    file: phases,
    search: 'isShown ? "showCluster"',
    replace: 'false ? "showCluster"',
    hunts: [{ by: "foundersMove", ...goesOn }],
  },
  "older-cluster-gives-way": {
    bug: "a cluster gives way to a younger one that names one of its nodes",
    file: rules,
    search: " && isOlder(uid, membership.uid)",
    hunts: [{ by: "lateFounderStrays", at: 2, seeds: 10, says: /the first cluster stays/ }],
  },
  "stranger-stops-cluster": {
    bug: "a cluster gives way to removed founders whose clocks were behind",
    file: rules,
    search: "if (!hasMoved && !isNamedIn(membership, theirs.node)) return false;",
    hunts: [{ by: "removedFounderWithEarlyClock", at: 2, ...wrongOneStops }],
  },
  "restored-node-gives-way": {
    bug: "a restored node gives way to the cluster that it replaces",
    file: rules,
    search: " || restoreIdOf(config) !== null",
    hunts: [{ by: "restoreBesideFormerCluster", seeds: 3, says: /a restored node serves/ }],
  },
};
