// A list whose entries stay where they are while the pointer is on it, so that a click hits what the operator has aimed
// at. An entry that has ended leaves a note of its size, and new entries are added below.

import type { ComponentChildren, JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { Name } from "./values.tsx";

export interface Entry {
  readonly key: string;
  /** What the note calls it after it has ended. */
  readonly name: string;
  readonly content: ComponentChildren;
}

interface PlacesProps {
  /** The entries to show, in order. */
  readonly wanted: readonly Entry[];
  /** Also those that have no room, such as the entries of other pages. */
  readonly all: readonly Entry[];
}

const keptMax = 40;

/** Entries read their own data, and change their size with it. None may shrink, and none above the pointer may grow. */
function fixHeights(list: HTMLElement, pointedAt: Node | null): void {
  const places = [...list.children] as HTMLElement[];
  const pointed = places.findIndex((place) => place.contains(pointedAt));
  const heights = places.map((place) => `${place.getBoundingClientRect().height}px`);
  for (const [index, { style }] of places.entries()) {
    style.minHeight = pointedAt === null ? "" : (heights[index] as string);
    style.maxHeight = index < pointed ? style.minHeight : "";
    style.overflowY = index < pointed ? "clip" : "";
  }
}

export function Places({ wanted, all }: PlacesProps): JSX.Element {
  const [isPointedAt, setPointedAt] = useState(false);
  const shown = useRef<readonly Entry[]>([]);
  const current = new Map(all.map((entry) => [entry.key, entry]));
  const kept = isPointedAt ? shown.current : [];
  const added = wanted.filter((entry) => !kept.some(({ key }) => key === entry.key));
  shown.current = [...kept, ...added].slice(0, keptMax);
  const point = (list: HTMLElement, pointedAt: Node | null): void => {
    fixHeights(list, pointedAt);
    setPointedAt(pointedAt !== null);
  };
  return (
    <div
      class="places"
      onPointerOver={({ currentTarget, target }) => point(currentTarget, target as Node)}
      onPointerLeave={({ currentTarget }) => point(currentTarget, null)}
    >
      {shown.current.map(({ key, name }) => (
        <div key={key}>
          {current.get(key)?.content ?? (
            <p class="ended">
              <Name text={name} />: no longer listed
            </p>
          )}
        </div>
      ))}
    </div>
  );
}
