// The faults of `npm run bench -- faults`.

/** A node by its number, where the leader is 0, or the machine of all clients. */
type Machine = number | "clients";

export interface Fault {
  readonly title: string;
  readonly nodes: 3 | 5;
  /** The leader gets it. */
  readonly signal?: "SIGKILL" | "SIGSTOP";
  /** The share of the packets between two machines that is dropped, in both directions. */
  readonly loss?: (ends: readonly Machine[]) => number;
  /** When the loss ends. Default: never. */
  readonly lastsMs?: number;
}

const outageMs = 4_000;

export const faults = {
  kill: { title: "the leader is killed", nodes: 3, signal: "SIGKILL" },
  vanish: { title: "the leader's machine vanishes", nodes: 3, loss: (ends) => Number(ends.includes(0)) },
  pause: { title: "the leader is paused", nodes: 3, signal: "SIGSTOP" },
  isolate: {
    title: "the leader is cut off from its peers",
    nodes: 3,
    loss: (ends) => Number(ends.includes(0) && !ends.includes("clients")),
  },
  link: {
    title: "the leader's link to one follower is cut",
    nodes: 3,
    loss: (ends) => Number(ends.includes(0) && ends.includes(1)),
  },
  "light-loss": { title: "all links lose 5 % of their packets", nodes: 3, loss: () => 0.05 },
  loss: { title: "all links lose 20 % of their packets", nodes: 3, loss: () => 0.2 },
  "two-of-five": {
    title: "two of five machines vanish, with the leader",
    nodes: 5,
    loss: (ends) => Number(ends.includes(0) || ends.includes(1)),
  },
  outage: { title: `all links are down for ${outageMs / 1_000} s`, nodes: 3, loss: () => 1, lastsMs: outageMs },
} satisfies Record<string, Fault>;

/** The `shares` of the drop rules. */
export function sharesOf({ nodes, loss }: Fault): number[][] {
  const machines: Machine[] = [...Array(nodes).keys(), "clients"];
  return machines.map((one) => machines.map((other) => loss?.([one, other]) ?? 0));
}
