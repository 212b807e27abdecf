// What all views are built from: headings, panels, tables, pages of a list, and the search field.

import { type ComponentChildren, createContext, type JSX } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import type { Live } from "../live.ts";
import { timeOfDay } from "../model/format.ts";
import { isUnavailable } from "../model/problems.ts";
import { linkTo, type Route } from "../model/routes.ts";
import { visibleName } from "../model/text.ts";
import type { RequestError } from "../requests.ts";
import { update } from "../state.ts";

interface Children {
  readonly children?: ComponentChildren;
}

export function Heading({ title, kind, children }: { title: string; kind?: string } & Children): JSX.Element {
  useEffect(() => {
    document.title = `${visibleName(title)} · lockmgr`;
  }, [title]);
  return (
    <div class="heading">
      <h1>
        {kind !== undefined && <small>{kind} </small>}
        <bdi>{visibleName(title)}</bdi>
      </h1>
      {children}
    </div>
  );
}

interface PanelProps<Value> {
  readonly title: string;
  readonly note?: ComponentChildren;
  readonly live: Live<Value>;
  readonly children: (value: Value) => ComponentChildren;
}

/** Shows live data. If a request fails, the last data stay, with the reason and their time. */
export function Panel<Value>({ title, note, live, children }: PanelProps<Value>): JSX.Element {
  const { value, error, atMs } = live;
  return (
    <section class="panel">
      <header>
        <h2>{title}</h2>
        {note && <div class="muted">{note}</div>}
      </header>
      {error !== null && <ReadFailure error={error} shownAtMs={value === null ? undefined : atMs} />}
      {value !== null ? children(value) : error === null && <Empty>Loading…</Empty>}
    </section>
  );
}

/** Whether the top of the page says that the node does not respond, or has no leader. */
export const HasOutage = createContext(false);

/** A read has failed. `shownAtMs` is the time of the data that are shown instead. */
export function ReadFailure({
  error,
  shownAtMs,
}: {
  error: RequestError;
  shownAtMs?: number | undefined;
}): JSX.Element {
  const shown = shownAtMs === undefined ? "" : ` Shown as of ${timeOfDay(shownAtMs)}.`;
  const isExplained = useContext(HasOutage) && isUnavailable(error.status);
  return isExplained ? <p class="outdated">{shown || "Not available."}</p> : <Failure error={error}>{shown}</Failure>;
}

export const Failure = ({ error, children }: { error: RequestError } & Children): JSX.Element => (
  <p class="notice warn">
    {error.status === 403 ? "Not permitted" : "Request failed"}: {error.message}.{children}{" "}
    {error.status === 403 && (
      <button type="button" onClick={() => update({ signIn: { problem: "", isRequired: false }, action: null })}>
        Sign in
      </button>
    )}
  </p>
);

export const Empty = ({ children }: Children): JSX.Element => <p class="empty">{children}</p>;

export interface Column<Row> {
  readonly title: string;
  readonly kind?: "number" | "actions";
  readonly cell: (row: Row) => ComponentChildren;
}

interface TableProps<Row> {
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row, index: number) => string | number;
  readonly columns: readonly Column<Row>[];
  readonly empty: string;
  /** Makes the titles buttons. The caller sorts the rows. */
  readonly sorting?: {
    readonly title: string;
    readonly isDescending: boolean;
    readonly choose: (column: Column<Row>) => void;
  };
}

/** On a narrow screen each row becomes a card, in which `data-title` labels the cells. */
export function Table<Row>({ rows, keyOf, columns, empty, sorting }: TableProps<Row>): JSX.Element {
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  const direction = sorting?.isDescending ? "descending" : "ascending";
  return (
    <table>
      <thead>
        <tr>
          {columns.map((column) => (
            <th
              key={column.title}
              scope="col"
              class={column.kind}
              aria-sort={column.title === sorting?.title ? direction : undefined}
            >
              {sorting ? (
                <button type="button" onClick={() => sorting.choose(column)}>
                  {column.title}
                </button>
              ) : (
                column.title
              )}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={keyOf(row, index)}>
            {columns.map(({ title, kind, cell }) => (
              <td key={title} class={kind} data-title={title}>
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

export const pageSize = 50;

export interface Pages {
  /** The parameters of the request for the current page. */
  readonly query: { readonly page_size: number; readonly page_token: string };
  /** The tokens that have led to it. */
  readonly tokens: readonly string[];
  readonly go: (tokens: readonly string[]) => void;
}

/** The position in a list. It returns to the first page when `filter` changes. */
export function usePages(filter = ""): Pages {
  const [position, setPosition] = useState({ filter, tokens: [] as readonly string[] });
  const tokens = position.filter === filter ? position.tokens : [];
  return {
    query: { page_size: pageSize, page_token: tokens.at(-1) ?? "" },
    tokens,
    go: (next) => setPosition({ filter, tokens: next }),
  };
}

export function Pager({ pages: { tokens, go }, next }: { pages: Pages; next: string }): JSX.Element | null {
  if (tokens.length === 0 && next === "") return null;
  return (
    <footer>
      <span class="muted">Page {tokens.length + 1}</span>
      <button type="button" disabled={tokens.length === 0} onClick={() => go(tokens.slice(0, -1))}>
        Previous
      </button>
      <button type="button" disabled={next === ""} onClick={() => go([...tokens, next])}>
        Next
      </button>
    </footer>
  );
}

const typingMs = 200;

/** Changes the address when the operator stops typing. */
export function Search(props: { label: string; value: string; route: (text: string) => Route }): JSX.Element {
  const { label, value, route } = props;
  const input = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  useEffect(() => {
    if (input.current !== null && input.current !== document.activeElement) input.current.value = value;
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const search = (): void => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => location.replace(linkTo(route(input.current?.value ?? ""))), typingMs);
  };
  return <input ref={input} type="search" aria-label={label} placeholder={label} spellcheck={false} onInput={search} />;
}

interface ChoiceProps<Value> {
  readonly label: string;
  readonly options: readonly (readonly [Value, string])[];
  readonly value: Value;
  readonly choose: (value: Value) => void;
}

export const Choice = <Value,>({ label, options, value, choose }: ChoiceProps<Value>): JSX.Element => (
  <fieldset class="choice" aria-label={label}>
    {options.map(([option, text]) => (
      <button key={text} type="button" aria-pressed={option === value} onClick={() => choose(option)}>
        {text}
      </button>
    ))}
  </fieldset>
);
