// The terms of a yield request in its dialog, with the requests that the grant has already.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useNow, useRecentEvents } from "../live.ts";
import type { Grant, PendingYield } from "../model/action-scope.ts";
import { counted } from "../model/format.ts";
import { describeChange, describeDeadline } from "../model/yields.ts";
import { Name } from "./values.tsx";

/** Each needs a stream of events, and a browser has only six connections to a node. */
const shownMax = 2;

export const PendingYields = ({ grant, yields }: { grant: Grant; yields: readonly PendingYield[] }): JSX.Element => (
  <>
    {yields.slice(0, shownMax).map((pending) => (
      <Pending key={pending.lock} grant={grant} pending={pending} />
    ))}
    {yields.length > shownMax && (
      <p class="notice warn">This grant also has requests for {counted(yields.length - shownMax, "more lock")}.</p>
    )}
  </>
);

function Pending({ grant, pending }: { grant: Grant; pending: PendingYield }): JSX.Element {
  const { value, error } = useRecentEvents(pending.lock);
  const nowMs = useNow();
  return (
    <p class="notice warn">
      A yield request for <Name text={pending.lock} /> is pending: "<bdi>{pending.reason}</bdi>".{" "}
      {value === null && error === null
        ? "Reading its deadline…"
        : describeDeadline(pending, { token: grant.holder.token, events: value?.events ?? [], nowMs })}
      {pending.lock !== grant.lock && " A request for another lock does not replace it."}
    </p>
  );
}

/** `pending` is the request that the new one replaces. */
export function YieldFields({ pending }: { pending: PendingYield | undefined }): JSX.Element {
  const [force, setForce] = useState(false);
  return (
    <>
      <label>
        Grace period in seconds
        <input name="grace" type="number" min={0} max={3600} defaultValue="30" required />
      </label>
      <label class="check">
        <input name="force" type="checkbox" onChange={(event) => setForce(event.currentTarget.checked)} /> Release by
        force after the grace period
      </label>
      {pending && <p>{describeChange(pending, force)}</p>}
      {pending?.force && !force && (
        // The tick is for one request, so another one clears it.
        <label class="check" key={`${pending.grace_ms} ${pending.reason}`}>
          <input type="checkbox" required /> Call off the pending release by force
        </label>
      )}
    </>
  );
}
