// What all views are built from: headings, panels, tables, and the search field.

import { type ComponentChildren, createContext, type JSX } from "preact";
import { useContext, useEffect, useRef } from "preact/hooks";
import type { Live } from "../live.ts";
import { timeOfDay } from "../model/format.ts";
import { isUnavailable } from "../model/problems.ts";
import { linkTo, type Route } from "../model/routes.ts";
import { nameOfVisible, visibleName } from "../model/text.ts";
import type { RequestError } from "../requests.ts";
import { state, update } from "../state.ts";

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
  useEffect(() => {
    update({ failedReads: state.failedReads + 1 });
    return () => update({ failedReads: state.failedReads - 1 });
  }, []);
  if (isExplained) return <p class="outdated">{shown || "Not available."}</p>;
  return (
    <p class="notice warn">
      {error.status === 403 ? "Not permitted" : "Request failed"}: {error.message}.{shown}{" "}
      {error.status === 403 && <SignInButton />}
    </p>
  );
}

export const SignInButton = (): JSX.Element => (
  <button type="button" onClick={() => update({ signIn: { problem: "", isRequired: false }, action: null })}>
    Sign in
  </button>
);

/** Whether the operator is known to see all locks and leases. */
export const SeesAll = createContext(false);

/** Limits a statement that something does not exist to what the operator may see. */
export function useNone(): (statement: string) => string {
  const seesAll = useContext(SeesAll);
  return (statement) => (seesAll ? `${statement}.` : `${statement}, as far as you may see.`);
}

export const Empty = ({ children }: Children): JSX.Element => <p class="empty">{children}</p>;

export interface Column<Row> {
  readonly title: string;
  readonly kind?: "number" | "actions";
  readonly cell: (row: Row) => ComponentChildren;
}

export interface TableProps<Row> {
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row, index: number) => string | number;
  readonly columns: readonly Column<Row>[];
  readonly empty: string;
}

/** On a narrow screen each row becomes a card, in which `data-title` labels the cells. */
export function Table<Row>({ rows, keyOf, columns, empty }: TableProps<Row>): JSX.Element {
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    <table>
      <thead>
        <tr>
          {columns.map(({ title, kind }) => (
            <th key={title} scope="col" class={kind}>
              {title}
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

const typingMs = 200;

/** Changes the address when the operator stops typing. The field has a name as the lists show it, with escapes. */
export function Search(props: { label: string; value: string; route: (text: string) => Route }): JSX.Element {
  const { label, value, route } = props;
  const input = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  useEffect(() => {
    // While the timer runs, the field is ahead of the address.
    if (input.current === null || timer.current !== 0) return;
    if (nameOfVisible(input.current.value) !== value) input.current.value = visibleName(value);
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const search = (): void => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      timer.current = 0;
      location.replace(linkTo(route(nameOfVisible(input.current?.value ?? ""))));
    }, typingMs);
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
