// Asks the operator to confirm an action, and executes it. The node decides whether it is permitted.

import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { counted, span } from "../model/format.ts";
import { lockPath } from "../model/routes.ts";
import { visibleName } from "../model/text.ts";
import { asRequestError, type RequestError, request } from "../requests.ts";
import { type Action, state, update } from "../state.ts";
import { Failure } from "./layout.tsx";

interface Wording {
  readonly verb: string;
  readonly facts: Readonly<Record<string, string | number | readonly string[]>>;
  readonly effect: string;
}

function wordingOf(action: Action): Wording {
  switch (action.type) {
    case "force":
    case "yield": {
      const { owner, principal, token, lock_delay_ms: delayMs } = action.holder;
      const facts = { Lock: action.lock, Holder: owner, ...(principal && { Principal: principal }), Token: token };
      if (action.type === "yield") return { verb: "Ask to yield", facts, effect: effectOfYield };
      const when = delayMs === 0 ? "at once" : `after a lock-delay of ${span(delayMs)}`;
      const effect = `The holder loses all locks of this grant, and the next waiter can get them ${when}.`;
      return { verb: "Release by force", facts, effect: `${effect} ${stillWorking}` };
    }
    case "cancel": {
      const facts = { Client: action.waiter.owner, Locks: action.waiter.demands.map(({ lock }) => lock) };
      return { verb: "Cancel request", facts, effect: "The request leaves its queues, and the client gets an error." };
    }
    case "revoke": {
      const effect = `The client loses all locks and waiting requests of this lease. ${stillWorking}`;
      return { verb: "Revoke lease", facts: { Client: action.owner, Lease: action.lease }, effect };
    }
  }
}

const effectOfYield =
  "If the holder is lockmgr run, its command gets SIGTERM immediately, and SIGKILL after the grace period. " +
  "Any other holder reacts only if it listens for this request.";

const stillWorking = "It may still be working: only the fencing token protects the resource then.";

const quoted = (name: string): string => `"${visibleName(name)}"`;

const post = <Body,>(path: string, body: object): Promise<Body> =>
  request(path, { method: "POST", body: JSON.stringify(body) });

/** Resolves with what has happened. Repeating an action is safe, because it names the grant, request or lease. */
async function execute(action: Action, form: FormData): Promise<string> {
  switch (action.type) {
    case "force":
    case "yield": {
      const { lock, holder } = action;
      const isForce = action.type === "force";
      const terms = isForce ? {} : { grace_ms: 1_000 * Number(form.get("grace")), force: form.has("force") };
      const path = `${lockPath(lock)}:${isForce ? "forceRelease" : "yield"}`;
      const body = { token: holder.token, reason: form.get("reason"), ...terms };
      const { tokens } = await post<{ tokens: number[] }>(path, body);
      if (tokens.length === 0) return `The grant of ${quoted(lock)} to ${quoted(holder.owner)} had already ended.`;
      return isForce
        ? `Released ${quoted(lock)} from ${quoted(holder.owner)}.`
        : `Asked ${quoted(holder.owner)} to yield ${quoted(lock)}.`;
    }
    case "cancel":
      await post(`v1/requests/${encodeURIComponent(action.waiter.request)}:cancel`, { listed: true });
      return `The request of ${quoted(action.waiter.owner)} no longer waits.`;
    case "revoke": {
      const { locks } = await request<{ locks: number }>(`v1/leases/${action.lease}`, { method: "DELETE" });
      return `Revoked the lease of ${quoted(action.owner)}, which held ${counted(locks, "lock")}.`;
    }
  }
}

export function ActionDialog({ action }: { action: Action }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [progress, setProgress] = useState<"open" | "sent" | RequestError>("open");
  const { verb, facts, effect } = wordingOf(action);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (progress === "sent") return;
    setProgress("sent");
    try {
      const report = await execute(action, new FormData(event.target as HTMLFormElement));
      dialog.current?.close();
      update({ report, changes: state.changes + 1 });
    } catch (error) {
      setProgress(asRequestError(error));
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="verb" aria-describedby="effect" onClose={() => update({ action: null })}>
      <form onSubmit={submit}>
        <h2 id="verb">{verb}</h2>
        <dl class="facts">
          {Object.entries(facts).map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd dir="auto">
                {[value]
                  .flat()
                  .map((each) => visibleName(`${each}`))
                  .join(", ")}
              </dd>
            </div>
          ))}
        </dl>
        <p id="effect">{effect}</p>
        <Fields type={action.type} />
        <div role="alert">
          {typeof progress === "object" && (
            <Failure error={progress}>
              {(progress.status === 0 || progress.status >= 500) && " It may have taken effect. Repeating it is safe."}
            </Failure>
          )}
        </div>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Close
          </button>
          <button type="submit" class={action.type === "yield" ? "primary" : "primary danger"}>
            {progress === "sent" ? "Sending…" : verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}

const Fields = ({ type }: Pick<Action, "type">): JSX.Element => (
  <>
    {(type === "force" || type === "yield") && (
      <label>
        Reason, which the holder receives
        <input name="reason" required autocomplete="off" />
      </label>
    )}
    {type === "yield" && (
      <>
        <label>
          Grace period in seconds
          <input name="grace" type="number" min={0} max={3600} defaultValue="30" required />
        </label>
        <label class="check">
          <input name="force" type="checkbox" /> Release by force after the grace period
        </label>
      </>
    )}
  </>
);
