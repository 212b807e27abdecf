// The addresses of the views, and the paths of the API. A view is named by the fragment of the URL, so links can be
// shared, and the node serves only one page.

export type LockOrder = "length" | "waiting_time" | "name";
export type LeaseOrder = "locks" | "id";
export type RankOrder = "waited" | "refusals" | "losses";

export interface Period {
  readonly spanMs: number;
  /** Its end; 0 for the present. */
  readonly untilMs: number;
}

export const dayMs = 86_400_000;
export const lastDay: Period = { spanMs: dayMs, untilMs: 0 };

export type Route =
  | { readonly view: "overview" }
  | { readonly view: "locks"; readonly prefix: string; readonly order: LockOrder }
  | { readonly view: "lock"; readonly name: string }
  /** `lock` is a whole name. Unless it is empty, it replaces `prefix`. */
  | { readonly view: "waits"; readonly prefix: string; readonly lock: string }
  | ({ readonly view: "ranking"; readonly prefix: string; readonly order: RankOrder } & Period)
  | ({ readonly view: "failures"; readonly prefix: string } & Period)
  | ({ readonly view: "history"; readonly name: string } & Period)
  | {
      readonly view: "clients";
      /** A part of an owner's name. `owner` and `principal` are whole names. */
      readonly search: string;
      readonly owner: string;
      readonly principal: string;
      readonly order: LeaseOrder;
    }
  | { readonly view: "client"; readonly lease: number };

export type Parameters = Readonly<Record<string, string | number | boolean>>;

/** A path with a query. Empty parameters are left out. */
export function withQuery(path: string, parameters: Parameters): string {
  const query = Object.entries(parameters)
    .filter(([, value]) => value !== "")
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return query.length === 0 ? path : `${path}?${query.join("&")}`;
}

export const linkTo = ({ view, ...parameters }: Route): string => withQuery(`#/${view}`, parameters);

/** All clients, those with the most locks first. */
export const allClients = {
  view: "clients",
  search: "",
  owner: "",
  principal: "",
  order: "locks",
} as const satisfies Route;

/** The route of a fragment. Anything unknown leads to the overview. */
export function routeOf(fragment: string): Route {
  const [, view, query] = /^#\/(\w+)(?:\?(.*))?$/s.exec(fragment) ?? [];
  const parameters = new URLSearchParams(query);
  const text = (name: string): string => parameters.get(name) ?? "";
  const order = text("order");
  if (view === "locks") {
    return { view, prefix: text("prefix"), order: order === "name" || order === "waiting_time" ? order : "length" };
  }
  if (view === "lock" && text("name") !== "") return { view, name: text("name") };
  if (view === "waits") return { view, prefix: text("prefix"), lock: text("lock") };
  if (view === "clients") {
    return {
      view,
      search: text("search"),
      owner: text("owner"),
      principal: text("principal"),
      order: order === "id" ? order : "locks",
    };
  }
  if (view === "client" && /^[1-9]\d{0,15}$/.test(text("lease"))) return { view, lease: Number(text("lease")) };
  if (view === "history" && text("name") !== "") return { view, name: text("name"), ...periodOf(text) };
  if (view === "failures") return { view, prefix: text("prefix"), ...periodOf(text) };
  if (view === "ranking") {
    const known = order === "refusals" || order === "losses" ? order : "waited";
    return { view, prefix: text("prefix"), order: known, ...periodOf(text) };
  }
  return { view: "overview" };
}

function periodOf(text: (name: string) => string): Period {
  const ms = (name: keyof Period): number => (/^[1-9]\d{0,12}$/.test(text(name)) ? Number(text(name)) : lastDay[name]);
  return { spanMs: ms("spanMs"), untilMs: ms("untilMs") };
}

/** The values of a parameter that is no part of the route, such as the page of a list. A new route drops them. */
export const valuesIn = (fragment: string, name: string): string[] =>
  new URLSearchParams(/\?(.*)/s.exec(fragment)?.[1]).getAll(name);

/** The fragment with other values for some of its parameters. */
export function withValues(fragment: string, changed: Readonly<Record<string, readonly string[]>>): string {
  const [, path, query] = /^([^?]*)\??(.*)$/s.exec(fragment) ?? [];
  const parameters = new URLSearchParams(query);
  for (const [name, values] of Object.entries(changed)) {
    parameters.delete(name);
    for (const value of values) parameters.append(name, value);
  }
  return parameters.size === 0 ? `${path}` : `${path}?${parameters}`;
}

/** Relative to the page, so that the console also works below a prefix of a reverse proxy. */
export const lockPath = (name: string): string => `v1/locks/${encodeURIComponent(name)}`;

/** A browser removes these names from a path, even if they are encoded. */
export const isDotSegment = (name: string): boolean => name === "." || name === "..";
