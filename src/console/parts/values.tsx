// Shows single values: names as links, and times that advance by themselves. A name comes from a client. It is only
// ever text, and `bdi` keeps its direction from affecting the words around it. See also visible-text.ts.

import type { JSX } from "preact";
import { useNow } from "../live.ts";
import { age, span } from "../model/format.ts";
import type { Holder } from "../model/responses.ts";
import { allClients, linkTo } from "../model/routes.ts";
import { fieldsOf, visibleName } from "../model/text.ts";
import { update } from "../state.ts";

export const Name = ({ text }: { text: string }): JSX.Element => <bdi>{visibleName(text)}</bdi>;

export const LockLink = ({ name }: { name: string }): JSX.Element => (
  <a class="name lock" href={linkTo({ view: "lock", name })} title={visibleName(name)}>
    <Name text={name} />
  </a>
);

interface Client {
  readonly owner: string;
  readonly lease_id: number;
  readonly context?: string;
}

export const ClientLink = ({ of: { owner, lease_id: lease, context } }: { of: Client }): JSX.Element => (
  <a class="name" href={linkTo({ view: "client", lease })} title={`${visibleName(owner)}, lease ${lease}`}>
    <Name text={owner} />
    {context && <bdi class="context"> ({visibleName(context)})</bdi>}
  </a>
);

export const Metadata = ({ text }: { text: string }): JSX.Element | null =>
  text === "" ? null : (
    <div class="metadata" title={text} dir="auto">
      <Fields text={text} />
    </div>
  );

/** Shows a JSON object as names and values, and other text as it is. */
export const Fields = ({ text }: { text: string }): JSX.Element => (
  <>
    {fieldsOf(text)?.map(([name, value]) => (
      <span key={name} class="field">
        <bdi>{name}</bdi> <bdi>{value}</bdi>{" "}
      </span>
    )) ?? text}
  </>
);

/** Unlike the owner, the principal is not chosen by the client. There is none without an access file. */
export const Principal = ({ name }: { name: string | undefined }): JSX.Element | null =>
  name ? (
    <a
      class="badge principal"
      href={linkTo({ ...allClients, principal: name })}
      title={`The principal ${visibleName(name)}`}
    >
      <Name text={name} />
    </a>
  ) : null;

export const Since = ({ atMs }: { atMs: number }): JSX.Element => <>{age(useNow() - atMs)}</>;

/** After this time without news, the lease may have been renewed, or a new leader may have restarted it. */
const countedMsMax = 6_000;

interface CountdownProps {
  readonly of: { readonly remaining_ms: number; readonly ttl_ms: number };
  /** When `remaining_ms` was read. */
  readonly atMs: number;
}

/** The time until a lease expires. A healthy client renews it long before the bar turns red. */
export function Countdown({ of: { remaining_ms, ttl_ms }, atMs }: CountdownProps): JSX.Element {
  const ageMs = useNow() - atMs;
  if (ageMs > countedMsMax) return <span class="countdown">{age(remaining_ms)} when last read</span>;
  const leftMs = Math.max(0, Math.min(ttl_ms, remaining_ms - ageMs));
  return (
    <span class="countdown" title={`The time to live is ${span(ttl_ms)}`}>
      <Meter share={leftMs / ttl_ms} isBad={remaining_ms < ttl_ms / 4} />
      {age(leftMs)}
    </span>
  );
}

export const Meter = ({ share, isBad }: { share: number; isBad: boolean }): JSX.Element => (
  <span class={isBad ? "meter bad" : "meter"}>
    <span style={{ width: `${100 * share}%` }} />
  </span>
);

/** No client has a detached grant, so none could receive a request to yield it. */
export const HolderActions = ({ lock, holder }: { lock: string; holder: Holder }): JSX.Element => (
  <div class="buttons">
    {!holder.detached && (
      <button type="button" onClick={() => update({ action: { type: "yield", lock, holder } })}>
        Ask to yield
      </button>
    )}
    <button type="button" class="danger" onClick={() => update({ action: { type: "force", lock, holder } })}>
      Release by force
    </button>
  </div>
);

/** Marks a lock of which `count` of `total` grants wait for the holder of their ticket. */
export const Detached = ({ count, total = 1 }: { count: number; total?: number }): JSX.Element | null =>
  count === 0 ? null : (
    <span class="badge" title="Waits for the holder of its ticket">
      {total > 1 && `${count} `}detached
    </span>
  );

export const Yielding = ({ holder: { yielding } }: { holder: Holder }): JSX.Element | null =>
  yielding === undefined ? null : (
    <span class="badge warn" title={yielding.reason}>
      {yielding.force ? "must yield" : "asked to yield"}
    </span>
  );
