// Places the parties of the wait-for graph on a grid. Blockers are in the first column, and a waiter is to the right
// of what it waits for. The number of boxes is limited, whatever the size of the graph.

import { groupBy, keyOf, requestOf } from "./blockers.ts";
import type { Party, Wait } from "./responses.ts";

export interface Box {
  readonly key: string;
  readonly party: Party;
  readonly column: number;
  /** A box with several waiters is in the middle of their rows. */
  readonly row: number;
  /** The locks that it waits for. */
  readonly locks: readonly string[];
  /** The number of its direct waiters that are not drawn. */
  readonly omitted: number;
}

export interface Arrow {
  readonly from: Box;
  readonly to: Box;
  readonly kind: "holder" | "queue" | "refused";
}

export interface Graph {
  /** Each box is followed by its waiters. */
  readonly boxes: readonly Box[];
  readonly arrows: readonly Arrow[];
  /** The number of parties that are not drawn. */
  readonly omitted: number;
}

export const boxesMax = 60;
/** The most waiters of one box that are drawn if they block no other party. */
export const leavesMax = 8;

/** `first` are the parties to begin with, in order. `refused` are the edges that would have closed a deadlock. */
export function layOut(all: readonly Wait[], first: readonly Party[], refused: readonly Wait[]): Graph {
  const waits = withoutIdleTasks(withoutImplied(all));
  const behind = groupBy(waits, ({ blocker }) => keyOf(blocker));
  const ahead = groupBy(waits, ({ waiter }) => keyOf(waiter));
  const boxes = new Map<string, Box>();
  const begun = new Set<string>();
  let rows = 0;
  const place = (party: Party, column: number): Box[] => {
    const key = keyOf(party);
    if (begun.has(key) || begun.size === boxesMax) return [];
    begun.add(key);
    const waiters = [...new Map((behind.get(key) ?? []).map(({ waiter }) => [keyOf(waiter), waiter])).values()];
    const leaves = waiters.filter((waiter) => !behind.has(keyOf(waiter))).slice(0, leavesMax);
    const branches = waiters.filter((waiter) => behind.has(keyOf(waiter)));
    const placed = [...branches, ...leaves].flatMap((waiter) => place(waiter, column + 1));
    const row = placed.length === 0 ? rows++ : ((placed[0] as Box).row + (placed.at(-1) as Box).row) / 2;
    const locks = [...new Set((ahead.get(key) ?? []).map(({ lock }) => lock))];
    const omitted = waiters.filter((waiter) => !begun.has(keyOf(waiter))).length;
    const box = { key, party, column, row, locks, omitted };
    boxes.set(key, box);
    return [box];
  };
  // Holders of semaphores can wait for each other in a circle, which leads to none of the first parties.
  for (const party of [...first, ...waits.map(({ blocker }) => blocker)]) {
    if (place(party, 0).length === 0) continue;
    // The other holders of a semaphore come next, so that the arrows to them pass no unrelated row.
    const edges = (behind.get(keyOf(party)) ?? []).flatMap(({ waiter }) => ahead.get(keyOf(waiter)) ?? []);
    const others = edges.map(({ blocker }) => blocker).filter((other) => !ahead.has(keyOf(other)));
    for (const other of others.slice(0, leavesMax)) place(other, 0);
  }
  const arrows = new Map<string, Arrow>();
  const connect = ({ waiter, blocker }: Wait, kind: Arrow["kind"]): void => {
    const [from, to] = [boxes.get(keyOf(waiter)), boxes.get(keyOf(blocker))];
    if (from !== undefined && to !== undefined)
      arrows.set(JSON.stringify([from.key, to.key, kind]), { from, to, kind });
  };
  for (const wait of waits) connect(wait, wait.blocker_holds ? "holder" : "queue");
  for (const wait of refused) connect(wait, "refused");
  return {
    boxes: [...begun].map((key) => boxes.get(key) as Box),
    arrows: [...arrows.values()],
    omitted: new Set([...behind.keys(), ...ahead.keys()]).size - boxes.size,
  };
}

export interface Fit {
  /** Columns from left to right, or an indented tree. */
  readonly shape: "columns" | "tree";
  readonly boxWidth: number;
}

// In pixels.
export const spacing = { margin: 16, gap: 44, indent: 24, detour: 44, right: 32 };
const columnsWidthMin = 700;
const boxWidths = { min: 170, inColumnsMax: 280, inTreeMax: 420 };

/** Sizes the boxes for the available width. In a wide window, a chain that is too long scrolls sideways. */
export function fitInto({ boxes }: Graph, available: number): Fit {
  const { margin, gap, indent, detour, right } = spacing;
  const depth = Math.max(...boxes.map(({ column }) => column));
  const inColumns = Math.floor((available - margin - depth * gap - right) / (depth + 1));
  const within = (width: number, max: number): number => Math.max(boxWidths.min, Math.min(max, width));
  return inColumns >= boxWidths.min || available >= columnsWidthMin
    ? { shape: "columns", boxWidth: within(inColumns, boxWidths.inColumnsMax) }
    : { shape: "tree", boxWidth: within(available - margin - depth * indent - detour, boxWidths.inTreeMax) };
}

/** If a request waits for the holder of a lock, its edges to earlier requests of that queue add nothing to see. */
function withoutImplied(waits: readonly Wait[]): Wait[] {
  const demandOf = ({ waiter, lock }: Wait): string => JSON.stringify([keyOf(waiter), lock]);
  const held = new Set(waits.filter((wait) => wait.blocker_holds).map(demandOf));
  return waits.filter((wait) => wait.blocker_holds || !held.has(demandOf(wait)));
}

/**
 * A nested request has edges from its own task and from each task around it, which would draw its client several times.
 * Only the tasks that block others are drawn, or else the first one.
 */
function withoutIdleTasks(waits: readonly Wait[]): Wait[] {
  const blocking = new Set(waits.map(({ blocker }) => keyOf(blocker)));
  return [...groupBy(waits, requestOf).values()].flatMap((edges) => {
    const ofBlockers = edges.filter(({ waiter }) => blocking.has(keyOf(waiter)));
    const first = keyOf((edges[0] as Wait).waiter);
    return ofBlockers.length > 0 ? ofBlockers : edges.filter(({ waiter }) => keyOf(waiter) === first);
  });
}
