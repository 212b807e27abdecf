// The position in a list, and other choices within a view. They are kept in the address, so Back and a shared link
// restore them.

import { createContext, type JSX } from "preact";
import { useContext } from "preact/hooks";
import { valuesIn, withValues } from "../model/routes.ts";
import { Table, type TableProps } from "./layout.tsx";

/** The fragment of the URL that is shown. */
export const Address = createContext("");

export const pageSize = 50;

export interface Pages {
  /** The parameters of the request for the current page. */
  readonly query: { readonly page_size: number; readonly page_token: string };
  /** The tokens that have led to it. */
  readonly tokens: readonly string[];
  readonly go: (tokens: readonly string[]) => void;
}

/** `name` tells the lists of a view apart. */
export function usePages(name = "page"): Pages {
  const tokens = valuesIn(useContext(Address), name);
  return {
    query: { page_size: pageSize, page_token: tokens.at(-1) ?? "" },
    tokens,
    go: (next) => location.replace(withValues(location.hash, { [name]: next })),
  };
}

/** One of `options`. If the choice changes what a list has, `resets` names the parameter of its page. */
export function useChoice<Value>(
  name: string,
  options: readonly (readonly [Value, string])[],
  { initial, resets }: { readonly initial: Value; readonly resets?: string },
): { options: typeof options; value: Value; choose: (value: Value) => void } {
  const [text] = valuesIn(useContext(Address), name);
  return {
    options,
    value: options.find(([option]) => `${option}` === text)?.[0] ?? initial,
    choose: (value) =>
      location.replace(withValues(location.hash, { [name]: [`${value}`], ...(resets && { [resets]: [] }) })),
  };
}

/** The current page of a list that the console has in full. */
export function pageOf<Row>(all: readonly Row[], pages: Pages, size = pageSize): { rows: Row[]; next: string } {
  const end = (pages.tokens.length + 1) * size;
  return { rows: all.slice(end - size, end), next: end < all.length ? `${end}` : "" };
}

interface PagerProps {
  readonly pages: Pages;
  /** The token of the next page; empty if there is none. */
  readonly next: string;
}

/** `empty` is a statement about the whole list, so it is shown only if there is no other page. */
export function PagedTable<Row>({ pages, next, empty, ...table }: TableProps<Row> & PagerProps): JSX.Element {
  const shorter = "This page is empty, because the list has become shorter. Go to the previous page.";
  const further = "Nothing on this page. The next page searches further.";
  return (
    <>
      <Table {...table} empty={next !== "" ? further : pages.tokens.length > 0 ? shorter : empty} />
      <Pager pages={pages} next={next} />
    </>
  );
}

export function Pager({ pages: { tokens, go }, next }: PagerProps): JSX.Element | null {
  if (tokens.length === 0 && next === "") return null;
  // The buttons are below the list, and the new page begins at its top.
  const turn = (button: Element, to: readonly string[]): void => {
    const list = button.closest("section");
    if (list !== null && list.getBoundingClientRect().top < 0) list.scrollIntoView();
    go(to);
  };
  return (
    <footer>
      <span class="muted">Page {tokens.length + 1}</span>
      <button
        type="button"
        disabled={tokens.length === 0}
        onClick={(event) => turn(event.currentTarget, tokens.slice(0, -1))}
      >
        Previous
      </button>
      <button type="button" disabled={next === ""} onClick={(event) => turn(event.currentTarget, [...tokens, next])}>
        Next
      </button>
    </footer>
  );
}
