// Asks the operator to confirm an action, and names all that it would end. The result does not depend on the dialog,
// which may be closed before it arrives.

import type { ComponentChildren, JSX } from "preact";
import { useContext, useLayoutEffect, useRef } from "preact/hooks";
import { useScope } from "../live.ts";
import type { Action, Scope } from "../model/action-scope.ts";
import { execute, queuesAgain, verbs } from "../model/actions.ts";
import { eitherDelay } from "../model/delays.ts";
import { counted, span } from "../model/format.ts";
import { keepsDeadline } from "../model/yields.ts";
import { api } from "../requests.ts";
import { isAbout, reportOn, state, update, useSharedState } from "../state.ts";
import { SeesAll, SignInButton } from "./layout.tsx";
import { Name } from "./values.tsx";
import { PendingYields, YieldFields } from "./yield-fields.tsx";

const stillWorking = "The client may still be working: only the fencing token protects the resource then.";
const killsAtOnce = "lockmgr run kills its command immediately, without SIGTERM";
const killsInDelay = "lockmgr run sends its command SIGTERM, and SIGKILL before the lock-delay ends";
const onlyListeners = "Any other holder reacts only if it listens for this request.";

function effectOf(action: Action, scope: Scope | null): string {
  switch (action.type) {
    case "yield":
      if (scope?.yields.length)
        return `${keepsDeadline} One that ends earlier brings SIGKILL forward. ${onlyListeners}`;
      return (
        "If the holder is lockmgr run, its command gets SIGTERM immediately, and SIGKILL after the grace period. " +
        `With 0, it has no time to clean up. ${onlyListeners}`
      );
    case "force": {
      const delayMs = action.holder.lock_delay_ms;
      const kills = delayMs === 0 ? killsAtOnce : killsInDelay;
      return `The holder loses all locks of this grant. ${nextHolderOf(delayMs, scope)} ${kills}. ${stillWorking}`;
    }
    case "cancel":
      return "The request leaves its queues, and the client gets an error. If it is granted first, nothing changes.";
    case "revoke":
      return (
        `All locks and waiting requests of this lease end. A ${eitherDelay} still applies. ` +
        `${killsAtOnce}, unless its lock has a lock-delay. ${stillWorking}`
      );
  }
}

function nextHolderOf(delayMs: number, scope: Scope | null): string {
  const when = delayMs === 0 ? "immediately" : `after a lock-delay of ${span(delayMs)}`;
  if (scope?.remaining.length === 0) return `They are free ${when}.`;
  return `Its share is free ${when}, but any other holders stay, and can keep the waiters waiting.`;
}

const isPending = (action: Action): boolean =>
  state.reports.some((report) => report.type === "pending" && isAbout(report, action));

export function ActionDialog({ action }: { action: Action }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const { reports } = useSharedState();
  const isSent = isPending(action);
  const failure = reports.find((report) => report.action === action);
  const { value: scope, error } = useScope(action);
  const verb = verbs[action.type];
  const seesAll = useContext(SeesAll);
  useLayoutEffect(() => {
    dialog.current?.showModal();
    dialog.current?.querySelector<HTMLElement>("input, button")?.focus();
  }, []);
  const onClose = (): void => {
    if (state.action === action) update({ action: null });
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (isPending(action)) return;
    const form = new FormData(event.target as HTMLFormElement);
    const terms = {
      reason: `${form.get("reason")}`,
      graceSeconds: Number(form.get("grace")),
      force: form.has("force"),
    };
    // The action also ends the locks and requests that the operator may not see.
    const shown = scope && { ...scope, isComplete: scope.isComplete && seesAll };
    const executing = execute(api, action, terms, shown).then((result) => {
      if (result.type !== "failed") dialog.current?.close();
      return result;
    });
    void reportOn(action, executing);
  };
  return (
    <dialog ref={dialog} aria-labelledby="verb" aria-describedby="effect" onClose={onClose}>
      <form onSubmit={submit}>
        <h2 id="verb">{verb}</h2>
        <dl class="facts" tabIndex={0}>
          <Subject action={action} scope={scope} />
        </dl>
        {scope === null ? (
          <p class={error ? "notice warn" : "muted"}>
            {error ? "The affected locks and their other holders could not be read." : "Reading the affected locks…"}
          </p>
        ) : (
          <Caveats action={action} scope={scope} />
        )}
        <p id="effect">{effectOf(action, scope)}</p>
        {action.type === "revoke" && <p class={scope?.awaited.length === 0 ? "" : "notice warn"}>{queuesAgain}</p>}
        {"holder" in action && (
          <label>
            Reason, which the holder receives
            <input name="reason" required autocomplete="off" />
          </label>
        )}
        {action.type === "yield" && <YieldFields pending={scope?.yields.find(({ lock }) => lock === action.lock)} />}
        <div role="alert">
          {failure?.type === "failed" && (
            <p class="notice bad">
              {failure.text} {failure.isForbidden && <SignInButton />}
            </p>
          )}
        </div>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Close
          </button>
          <button
            type="submit"
            class={action.type === "yield" ? "primary" : "primary danger"}
            disabled={scope === null && error === null}
          >
            {isSent ? "Sending…" : verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}

const Fact = ({ title, children }: { title: string; children: ComponentChildren }): JSX.Element => (
  <div>
    <dt>{title}</dt>
    <dd>{children}</dd>
  </div>
);

const Names = ({ title, names }: { title: string; names: readonly string[] }): JSX.Element | null =>
  names.length === 0 ? null : (
    <Fact title={title}>
      {names.map((name) => (
        <div key={name}>
          <Name text={name} />
        </div>
      ))}
    </Fact>
  );

function Subject({ action, scope }: { action: Action; scope: Scope | null }): JSX.Element {
  const isGrant = "holder" in action;
  const { owner, principal = "" } = isGrant
    ? action.holder
    : "waiter" in action
      ? action.waiter
      : { owner: action.owner };
  const held = [...new Set([...(isGrant ? [action.lock] : []), ...(scope?.held ?? [])])];
  return (
    <>
      <Names title={isGrant ? "Holder" : "Client"} names={[owner]} />
      <Names title="Principal" names={principal === "" ? [] : [principal]} />
      {isGrant && <Fact title="Token">{action.holder.token}</Fact>}
      {action.type === "revoke" && <Fact title="Lease">{action.lease}</Fact>}
      <Names title={held.length === 1 ? "Lock" : counted(held.length, "lock")} names={held} />
      <Names title="Waits for" names={scope?.awaited ?? []} />
      {scope?.remaining.map(({ lock, owners }) => (
        <Fact key={lock} title="Still held">
          <Name text={lock} /> by
          {owners.map((other) => (
            <div key={other}>
              <Name text={other} />
            </div>
          ))}
        </Fact>
      ))}
    </>
  );
}

function Caveats({ action, scope }: { action: Action; scope: Scope }): JSX.Element {
  const seesAll = useContext(SeesAll);
  const hasEnded = "holder" in action && scope.isComplete && scope.held.length === 0;
  return (
    <>
      {hasEnded && <p class="notice warn">This grant has ended meanwhile.</p>}
      {action.type === "yield" && <PendingYields grant={action} yields={scope.yields} />}
      {!scope.isComplete && <p class="notice warn">Not all locks of this lease were read. More may be affected.</p>}
      {!seesAll && <p class="muted">Locks that you may not see are not listed, but can be affected too.</p>}
    </>
  );
}
