// The frame of the console: navigation, the problems of the cluster, and the view that the address names.
//
// Views poll one page of data, because a stream of all events would grow with the load. Text from clients is never
// markup, and the Content-Security-Policy allows only the node's own files. The token travels in a header, so there is
// no cookie that another site could use. Charts are a few SVG elements each, which is less code than a library, and
// readable by a screen reader. The console builds page tokens itself, which is safe only because it always has the
// version of its node.

import { Fragment, type JSX, render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { IgnoresPause, type Live, usePoll } from "./live.ts";
import { keyOfAction } from "./model/action-scope.ts";
import { isUnavailable, type Problem, problemsOf, silenceOf } from "./model/problems.ts";
import type { Cluster, Usage } from "./model/responses.ts";
import { allClients, linkTo, type Route, routeOf } from "./model/routes.ts";
import { visibleName } from "./model/text.ts";
import { ActionDialog } from "./parts/action-dialog.tsx";
import { HasOutage, SeesAll } from "./parts/layout.tsx";
import { Address } from "./parts/pages.tsx";
import { Reports } from "./parts/reports.tsx";
import { lastingReports, setToken, state, update, useSharedState } from "./state.ts";
import { ClientView } from "./views/client.tsx";
import { ClientsView } from "./views/clients.tsx";
import { FailuresView, HistoryView } from "./views/history.tsx";
import { LockView } from "./views/lock.tsx";
import { LocksView } from "./views/locks.tsx";
import { Overview } from "./views/overview.tsx";
import { RankingView } from "./views/ranking.tsx";
import { SignIn } from "./views/sign-in.tsx";
import { WaitsView } from "./views/waits.tsx";
import { escapeInvisibleText } from "./visible-text.ts";

const tabs = [
  { label: "Overview", views: ["overview"] },
  { label: "Locks", views: ["locks", "lock"] },
  { label: "Waits", views: ["waits"] },
  { label: "Clients", views: ["clients", "client"] },
  { label: "History", views: ["ranking", "failures", "history"] },
];

function Console(): JSX.Element {
  const { token, signIn, action } = useSharedState();
  const [address, setAddress] = useState(location.hash);
  const route = routeOf(address);
  const main = useRef<HTMLElement>(null);
  const cluster = usePoll<Cluster>(signIn === null ? "v1/cluster" : null);
  const usage = usePoll<Usage>(signIn === null ? "v1/usage" : null);
  const isOffline = cluster.error !== null && isUnavailable(cluster.error.status);
  const current = cluster.value === null ? [] : problemsOf(cluster.value, usage.value);
  const problems = isOffline ? [silenceOf(cluster.value, cluster.atMs)] : current;
  // A search changes the address too, but not the page.
  const page = `${route.view} ${"name" in route ? route.name : "lease" in route ? route.lease : ""}`;
  const lastPage = useRef(page);
  useEffect(() => {
    const follow = (): void => {
      setAddress(location.hash);
      // A dialog, and a sign-in form that the operator has opened, belong to the page that is left.
      update({ action: null, ...(state.signIn?.isRequired === false && { signIn: null }) });
    };
    addEventListener("hashchange", follow);
    setAddress(location.hash);
    return () => removeEventListener("hashchange", follow);
  }, []);
  useEffect(() => {
    if (lastPage.current === page) return;
    lastPage.current = page;
    update({ reports: lastingReports() });
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [page]);
  const seesAll = cluster.value !== null && cluster.value.cluster_clients.principal === undefined;
  return (
    <SeesAll.Provider value={seesAll}>
      <div class="pinned">
        <header class="top">
          <a class="brand" href="#/overview">
            <img src="console/icon.svg" alt="" width="26" height="26" />
            <span class="wide-only">lockmgr</span>
          </a>
          <nav aria-label="Views">
            {tabs.map(({ label, views }) => (
              <a key={label} href={`#/${views[0]}`} aria-current={views.includes(route.view) ? "page" : undefined}>
                {label}
              </a>
            ))}
          </nav>
          <Controls node={cluster.value?.node.node_id} principal={usage.value?.principal} isOffline={isOffline} />
        </header>
        <div class="notices">
          <Notices problems={problems.filter(({ isOutage }) => isOutage)} route={route} />
          <Reports />
        </div>
      </div>
      <main ref={main} tabIndex={-1}>
        <Notices problems={problems.filter(({ isOutage }) => !isOutage)} route={route} />
        <HasOutage.Provider value={problems.some(({ isOutage }) => isOutage)}>
          <Address.Provider value={address}>
            {signIn === null ? (
              <View key={`${token} ${page}`} {...{ route, cluster, usage }} />
            ) : (
              <SignIn {...signIn} />
            )}
          </Address.Provider>
        </HasOutage.Provider>
      </main>
      <IgnoresPause.Provider value={true}>
        {action !== null && <ActionDialog key={keyOfAction(action)} action={action} />}
      </IgnoresPause.Provider>
    </SeesAll.Provider>
  );
}

function View({ route, cluster, usage }: { route: Route; cluster: Live<Cluster>; usage: Live<Usage> }): JSX.Element {
  switch (route.view) {
    case "overview":
      return <Overview cluster={cluster} usage={usage.value} />;
    case "locks":
      return <LocksView {...route} />;
    case "lock":
      return <LockView name={route.name} />;
    case "waits":
      return <WaitsView route={route} />;
    case "ranking":
      return <RankingView route={route} />;
    case "failures":
      return <FailuresView route={route} />;
    case "history":
      return <HistoryView route={route} cluster={cluster.value} />;
    case "clients":
      return <ClientsView route={route} usage={usage} cluster={cluster.value} />;
    case "client":
      return <ClientView lease={route.lease} />;
  }
}

const Notices = ({ problems, route }: { problems: readonly Problem[]; route: Route }): JSX.Element => (
  <div role="alert">
    {problems.map((problem) => (
      <Notice key={problem.text} problem={problem} route={route} />
    ))}
  </div>
);

function Notice({ problem, route }: { problem: Problem; route: Route }): JSX.Element {
  const { text, alternatives = [], isCausedByClients } = problem;
  return (
    <p class="notice bad">
      {text} {isCausedByClients && <a href={linkTo(allClients)}>Find the clients with the most locks.</a>}
      {alternatives.length > 0 && "Open the console of another node: "}
      {alternatives.map(({ id, consoleUrl }, index) => (
        <Fragment key={id}>
          {index > 0 && ", "}
          {consoleUrl === null ? id : <a href={consoleUrl + linkTo(route)}>{id}</a>}
        </Fragment>
      ))}
    </p>
  );
}

interface ControlsProps {
  readonly node: string | undefined;
  readonly principal: string | undefined;
  readonly isOffline: boolean;
}

const connectionTones = { offline: "bad", paused: "", "not current": "warn", live: "good" };

function Controls({ node, principal, isOffline }: ControlsProps): JSX.Element {
  const { token, isPaused, failedReads } = useSharedState();
  const connection = isOffline ? "offline" : isPaused ? "paused" : failedReads > 0 ? "not current" : "live";
  const signOut = (): void => {
    setToken(null);
    location.reload();
  };
  return (
    <div class="controls">
      {node !== undefined && (
        <span class="connection">
          <span class={`dot ${connectionTones[connection]}`} />
          <span class="wide-only">{node} · </span>
          <span class={connection === "live" ? "wide-only" : ""}>{connection}</span>
        </span>
      )}
      <button type="button" onClick={() => update({ isPaused: !isPaused })}>
        {isPaused ? "Resume" : "Pause"}
      </button>
      <button type="button" onClick={switchTheme} aria-label="Switch between light and dark" title="Light or dark">
        <span class="theme-icon" />
      </button>
      {principal && (
        <span class="muted principal" title={visibleName(principal)}>
          <span class="wide-only">Signed in as</span> <bdi class="name">{visibleName(principal)}</bdi>
        </span>
      )}
      {token !== null && (
        <button type="button" onClick={signOut}>
          Sign out
        </button>
      )}
    </div>
  );
}

const themeKey = "lockmgr-theme";
const { dataset } = document.documentElement;

/** Only a theme that differs from that of the system is stored. */
function switchTheme(): void {
  if (dataset.theme) localStorage.removeItem(themeKey);
  else localStorage.setItem(themeKey, matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark");
  dataset.theme = localStorage.getItem(themeKey) ?? "";
}

dataset.theme = localStorage.getItem(themeKey) ?? "";
escapeInvisibleText();
render(<Console />, document.body);
