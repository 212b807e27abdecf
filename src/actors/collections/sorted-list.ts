// An ordered collection with access by position: a B+ tree. Adding, removing, finding, and converting between an item
// and its position cost O(log n). Two items that compare equal are the same item, and the later one replaces the
// earlier one.

import { invariant } from "../core/invariant.ts";

/** `Key` is the part of an item that decides its position. Change it only through the functions of this file. */
export interface Sorted<Item extends Key, Key = Item> {
  readonly compare: Compare<Key>;
  root: Node<Item>;
}

/** Negative if `a` comes first, 0 if both are the same item. */
export type Compare<Key> = (a: Key, b: Key) => number;

/** A leaf is an array of items. Only the root can be an empty leaf. */
type Node<Item> = Item[] | Branch<Item>;

interface Branch<Item> {
  /** The number of items below. */
  size: number;
  readonly children: Node<Item>[];
  /**
   * Where each child begins: none of its items comes before this one, which may have been removed. The first child has
   * no such limit. The limits are here so that a search reads few other nodes.
   */
  readonly limits: Item[];
}

/** The part that reading by position needs. */
interface Readable<Item> {
  readonly root: Node<Item>;
}

/**
 * A node with more items or children than this is split in two. Nodes are never merged, and only removed when they are
 * empty. So the height is at most the logarithm, to base 32, of the number of all insertions.
 */
const nodeMax = 64;

export const sortedOf = <Item extends Key, Key = Item>(compare: Compare<Key>, ...items: [] | [Item]) =>
  ({ compare, root: items }) satisfies Sorted<Item, Key> as Sorted<Item, Key>;

const isLeaf = <Item>(node: Node<Item>): node is Item[] => Array.isArray(node);

const sizeOfNode = (node: Node<unknown>): number => (isLeaf(node) ? node.length : node.size);

export const sizeOf = ({ root }: Readable<unknown>): number => sizeOfNode(root);

/** Adds an item, or replaces the one that compares equal. Returns whether the item is new. */
export function put<Item extends Key, Key>(collection: Sorted<Item, Key>, item: Item): boolean {
  const { root, compare } = collection;
  // A new array allocates memory for one item only. Most collections never have another.
  if (sizeOfNode(root) === 0) {
    collection.root = [item];
    return true;
  }
  // Most new items are the last ones. Then a single comparison is enough.
  const isLast = compare(rightmost(root), item) < 0;
  const isNew = insert(root, item, compare, isLast);
  if (!isOverfull(root)) return isNew;
  const branch = { size: sizeOfNode(root), children: [root], limits: [item] };
  splitChild(branch, 0, isLast);
  collection.root = branch;
  return true;
}

/** Returns whether the item is new. */
function insert<Item extends Key, Key>(node: Node<Item>, item: Item, compare: Compare<Key>, isLast: boolean): boolean {
  if (isLeaf(node)) {
    if (isLast) return node.push(item) > 0;
    const position = countBefore(node, item, compare);
    const isNew = !isAt(node, position, item, compare);
    if (isNew) node.splice(position, 0, item);
    else node[position] = item;
    return isNew;
  }
  const position = isLast ? node.children.length - 1 : positionOfChild(node, item, compare);
  const child = node.children[position] as Node<Item>;
  if (!insert(child, item, compare, isLast)) return false;
  node.size += 1;
  if (isOverfull(child)) splitChild(node, position, isLast);
  return true;
}

const isOverfull = (node: Node<unknown>): boolean => (isLeaf(node) ? node : node.children).length > nodeMax;

/** Moves the second half of a child to a new one; only the last part if the next items will probably follow it. */
function splitChild<Item>({ children, limits }: Branch<Item>, position: number, isLast: boolean): void {
  const child = children[position] as Node<Item>;
  const kept = isLast ? nodeMax : nodeMax / 2;
  let latter: Node<Item>;
  let limit: Item | undefined;
  if (isLeaf(child)) {
    latter = child.splice(kept);
    limit = latter[0];
  } else {
    latter = { size: 0, children: child.children.splice(kept), limits: child.limits.splice(kept) };
    latter.size = latter.children.reduce((sum, node) => sum + sizeOfNode(node), 0);
    child.size -= latter.size;
    limit = latter.limits[0];
  }
  children.splice(position + 1, 0, latter);
  limits.splice(position + 1, 0, limit as Item);
}

/** Removes the item that compares equal to `key`. Returns whether there was one. */
export function remove<Item extends Key, Key>(collection: Sorted<Item, Key>, key: Key): boolean {
  const isRemoved = removeFrom(collection.root, key, collection.compare);
  while (!isLeaf(collection.root) && collection.root.children.length <= 1) {
    collection.root = collection.root.children[0] ?? [];
  }
  return isRemoved;
}

function removeFrom<Item extends Key, Key>(node: Node<Item>, key: Key, compare: Compare<Key>): boolean {
  if (isLeaf(node)) {
    const position = countBefore(node, key, compare);
    if (!isAt(node, position, key, compare)) return false;
    node.splice(position, 1);
    return true;
  }
  const position = positionOfChild(node, key, compare);
  const child = node.children[position] as Node<Item>;
  if (!removeFrom(child, key, compare)) return false;
  node.size -= 1;
  if (sizeOfNode(child) === 0) {
    node.children.splice(position, 1);
    node.limits.splice(position, 1);
  }
  return true;
}

/** The number of items before `key`, which need not be in the collection. */
export function countUntil<Item extends Key, Key>({ root, compare }: Sorted<Item, Key>, key: Key): number {
  let count = 0;
  let node = root;
  while (!isLeaf(node)) {
    const position = positionOfChild(node, key, compare);
    for (let before = 0; before < position; before += 1) count += sizeOfNode(node.children[before] as Node<Item>);
    node = node.children[position] as Node<Item>;
  }
  return count + countBefore(node, key, compare);
}

/** The item that compares equal to `key`. */
export function find<Item extends Key, Key>({ root, compare }: Sorted<Item, Key>, key: Key): Item | undefined {
  let node = root;
  while (!isLeaf(node)) node = node.children[positionOfChild(node, key, compare)] as Node<Item>;
  const position = countBefore(node, key, compare);
  return isAt(node, position, key, compare) ? node[position] : undefined;
}

/** The item at a position, counted from 0. */
export function itemAt<Item>(collection: Readable<Item>, position: number): Item | undefined {
  for (const item of itemsFrom(collection, position)) return item;
  return undefined;
}

export const firstOf = <Item>({ root }: Readable<Item>): Item | undefined => leftmost(root);

function rightmost<Item>(node: Node<Item>): Item {
  let leaf = node;
  while (!isLeaf(leaf)) leaf = leaf.children[leaf.children.length - 1] as Node<Item>;
  return leaf[leaf.length - 1] as Item;
}

function leftmost<Item>(node: Node<Item>): Item | undefined {
  let leaf = node;
  while (!isLeaf(leaf)) leaf = leaf.children[0] as Node<Item>;
  return leaf[0];
}

/** The items from a position on, in order. The collection must not change meanwhile. */
export function* itemsFrom<Item>({ root }: Readable<Item>, position = 0): Iterable<Item> {
  yield* itemsOf(root, position);
}

function* itemsOf<Item>(node: Node<Item>, from: number): Iterable<Item> {
  invariant(from >= 0, "positions count from 0");
  if (isLeaf(node)) {
    for (let position = from; position < node.length; position += 1) yield node[position] as Item;
    return;
  }
  let skipped = from;
  for (const child of node.children) {
    const size = sizeOfNode(child);
    if (skipped < size) yield* itemsOf(child, skipped);
    skipped = Math.max(skipped - size, 0);
  }
}

/** At most `count` items from a position on. Much faster than `itemsFrom`. */
export function sliceOf<Item>({ root }: Readable<Item>, position: number, count: number): Item[] {
  const items: Item[] = [];
  copyNode(root, position, count, items);
  return items;
}

/** Adds items from a position on, until `target` has `count`. */
function copyNode<Item>(node: Node<Item>, from: number, count: number, target: Item[]): void {
  if (isLeaf(node)) {
    for (let at = from; at < node.length && target.length < count; at += 1) target.push(node[at] as Item);
    return;
  }
  let skipped = from;
  for (const child of node.children) {
    if (target.length >= count) return;
    const size = sizeOfNode(child);
    if (skipped < size) copyNode(child, skipped, count, target);
    skipped = Math.max(skipped - size, 0);
  }
}

/** Adds all items to `target`. */
export const copyItems = <Item>({ root }: Readable<Item>, target: Item[]): void =>
  copyNode(root, 0, Number.POSITIVE_INFINITY, target);

/** The child that contains `key`, or would contain it: the last one whose limit is not after `key`, else the first. */
function positionOfChild<Item extends Key, Key>({ limits }: Branch<Item>, key: Key, compare: Compare<Key>): number {
  let low = 0;
  let high = limits.length - 1;
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (compare(limits[middle] as Item, key) <= 0) low = middle;
    else high = middle - 1;
  }
  return low;
}

function countBefore<Item extends Key, Key>(items: readonly Item[], key: Key, compare: Compare<Key>): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compare(items[middle] as Item, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

const isAt = <Item extends Key, Key>(
  items: readonly Item[],
  position: number,
  key: Key,
  compare: Compare<Key>,
): boolean => position < items.length && compare(items[position] as Item, key) === 0;
