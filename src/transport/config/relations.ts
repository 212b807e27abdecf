// Rules between settings, for values that are valid by themselves but not together.

import { type RegionId, regionId, regionsMax, votersMax } from "../../actors/scalars.ts";
import { addressText } from "./kinds.ts";
import type { Values, Variable } from "./table.ts";

/** A violation is reported under the first variable, and only if all variables of the rule have valid values. */
export const relations: readonly {
  readonly of: readonly Variable[];
  readonly holds: (values: Values) => boolean;
  readonly description: (values: Values) => string;
}[] = [
  {
    of: ["RAFT_ELECTION_TIMEOUT_MS", "RAFT_HEARTBEAT_INTERVAL_MS"],
    holds: (v) => v.RAFT_ELECTION_TIMEOUT_MS >= 5 * v.RAFT_HEARTBEAT_INTERVAL_MS,
    description: (v) =>
      `${v.RAFT_ELECTION_TIMEOUT_MS} is too short; it must be at least 5 × RAFT_HEARTBEAT_INTERVAL_MS = ${5 * v.RAFT_HEARTBEAT_INTERVAL_MS}`,
  },
  {
    of: ["LOCK_MIN_TIMEOUT_MS", "LOCK_DEFAULT_TIMEOUT_MS"],
    holds: (v) => v.LOCK_MIN_TIMEOUT_MS <= v.LOCK_DEFAULT_TIMEOUT_MS,
    description: (v) => `${v.LOCK_MIN_TIMEOUT_MS} is above LOCK_DEFAULT_TIMEOUT_MS = ${v.LOCK_DEFAULT_TIMEOUT_MS}`,
  },
  {
    of: ["LOCK_DEFAULT_TIMEOUT_MS", "LOCK_MAX_TIMEOUT_MS"],
    holds: (v) => v.LOCK_DEFAULT_TIMEOUT_MS <= v.LOCK_MAX_TIMEOUT_MS,
    description: (v) => `${v.LOCK_DEFAULT_TIMEOUT_MS} is above LOCK_MAX_TIMEOUT_MS = ${v.LOCK_MAX_TIMEOUT_MS}`,
  },
  {
    of: ["LOCK_MIN_TIMEOUT_MS", "LEASE_MAX_TTL_MS"],
    holds: (v) => v.LOCK_MIN_TIMEOUT_MS <= v.LEASE_MAX_TTL_MS,
    description: (v) => `${v.LOCK_MIN_TIMEOUT_MS} is above LEASE_MAX_TTL_MS = ${v.LEASE_MAX_TTL_MS}`,
  },
  {
    // A client may rely on a lock for ttl·(1−ρ) − ε. This must be positive for the shortest TTL.
    of: ["LOCK_MIN_TIMEOUT_MS", "CLOCK_ALLOWANCE_MS", "CLOCK_RATE_ERROR_MAX"],
    holds: (v) => v.LOCK_MIN_TIMEOUT_MS * (1 - v.CLOCK_RATE_ERROR_MAX) > v.CLOCK_ALLOWANCE_MS,
    description: (v) =>
      `${v.LOCK_MIN_TIMEOUT_MS} is too short; it must be above CLOCK_ALLOWANCE_MS / (1 − CLOCK_RATE_ERROR_MAX) = ${Math.ceil(v.CLOCK_ALLOWANCE_MS / (1 - v.CLOCK_RATE_ERROR_MAX))}`,
  },
  {
    of: ["INFLIGHT_BYTES_MAX", "REQUEST_BYTES_MAX"],
    holds: (v) => v.INFLIGHT_BYTES_MAX >= v.REQUEST_BYTES_MAX,
    description: (v) => `${v.INFLIGHT_BYTES_MAX} is below REQUEST_BYTES_MAX = ${v.REQUEST_BYTES_MAX}`,
  },
  {
    of: ["TLS_KEY", "TLS_CERT"],
    holds: (v) => (v.TLS_KEY === "") === (v.TLS_CERT === ""),
    description: () => "TLS_CERT and TLS_KEY need each other",
  },
  {
    of: ["PEER_TLS_KEY", "PEER_TLS_CERT"],
    holds: (v) => (v.PEER_TLS_KEY === "") === (v.PEER_TLS_CERT === ""),
    description: () => "PEER_TLS_CERT and PEER_TLS_KEY need each other",
  },
  {
    of: ["RAFT_PEERS", "NODE_ID"],
    holds: (v) => v.RAFT_PEERS.every((peer) => peer.nodeName !== v.NODE_ID),
    description: (v) => `contains this node itself, ${v.NODE_ID}; list only the other nodes`,
  },
  {
    of: ["RAFT_PEERS"],
    holds: (v) => repeated(v.RAFT_PEERS.map((peer) => peer.nodeName)) === null,
    description: (v) => `contains ${repeated(v.RAFT_PEERS.map((peer) => peer.nodeName))} more than once`,
  },
  {
    of: ["RAFT_PEERS"],
    holds: (v) => repeated(v.RAFT_PEERS.map(addressText)) === null,
    description: (v) => `two nodes have the same address, ${repeated(v.RAFT_PEERS.map(addressText))}`,
  },
  {
    of: ["RAFT_PEERS"],
    holds: (v) => v.RAFT_PEERS.length < votersMax,
    description: (v) =>
      `contains ${v.RAFT_PEERS.length} nodes; at most ${votersMax - 1} are allowed (${votersMax} voters with this node)`,
  },
  {
    of: ["REGION_PEERS", "REGION_ID"],
    holds: (v) => v.REGION_PEERS.every((peer) => peer.regionId !== v.REGION_ID),
    description: (v) => `contains this region itself, ${v.REGION_ID}; list only nodes of other regions`,
  },
  {
    of: ["REGION_PEERS"],
    holds: (v) => repeated(v.REGION_PEERS.map(addressText)) === null,
    description: (v) => `contains the address ${repeated(v.REGION_PEERS.map(addressText))} more than once`,
  },
  {
    of: ["REGION_PEERS", "RAFT_PEERS"],
    holds: (v) => sharedAddress(v) === null,
    description: (v) => `contains ${sharedAddress(v)}, which is the address of a node of this region in RAFT_PEERS`,
  },
  {
    of: ["REGION_PEERS", "REGION_ID"],
    holds: (v) => regionsOf(v).length <= regionsMax,
    description: (v) => `contains ${regionsOf(v).length - 1} other regions; at most ${regionsMax - 1} are allowed`,
  },
  {
    of: ["LEADER_REGIONS", "REGION_PEERS", "REGION_ID", "JOIN"],
    // A node that joins a cluster learns its regions from the log.
    holds: (v) => v.JOIN.length > 0 || unknownRegion(v) === undefined,
    description: (v) =>
      `contains an unknown region, ${unknownRegion(v)}; REGION_ID and REGION_PEERS define ${regionsOf(v).join(", ")}`,
  },
];

/** All regions including this one, sorted. */
export const regionsOf = ({ REGION_ID, REGION_PEERS }: Values): readonly RegionId[] =>
  [...new Set([regionId(REGION_ID), ...REGION_PEERS.map((peer) => peer.regionId)])].sort();

const unknownRegion = (values: Values): RegionId | undefined =>
  values.LEADER_REGIONS.find((region) => !regionsOf(values).includes(region));

const sharedAddress = ({ RAFT_PEERS, REGION_PEERS }: Values): string | null => {
  const own = RAFT_PEERS.map(addressText);
  return REGION_PEERS.map(addressText).find((address) => own.includes(address)) ?? null;
};

const repeated = (texts: readonly string[]): string | null =>
  texts.find((text, index) => texts.indexOf(text) < index) ?? null;
