// Members regularly tell each other what only they know about their health, so that each node can list the warnings of
// the whole cluster, and note in its history when the leader rejects all locks. Reports are not in the log, and no
// request depends on them.

import type { Inspection } from "../../actors/core/actor.ts";
import type { Instant, NodeId } from "../../actors/core/scalars.ts";
import type { Limit } from "../../actors/formats/operations.ts";
import type { Settings } from "../../config/settings.ts";
import type { NodeInspection } from "../../host/control.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import { newestBackup, readLastBackup, writeLastBackup } from "../last-backup.ts";
import type { Link } from "./connection.ts";
import type { HealthReport, Hello } from "./protocol.ts";

const reportMs = 5_000;
/** A leader at a limit reports at every tick, so that the history ends the outage soon, even if that leader hangs. */
const tickMs = 1_000;
const limitValidMs = 3 * tickMs;
/** A full log is not among them, because it has a reserve for quiet principals. */
const totalLimits: readonly Limit[] = ["disk-full", "lock-table-full"];
/** A member can keep its connection although one of its threads hangs. */
const validMs = 4 * reportMs;

/** A connected node. */
export interface Reporter {
  readonly node: string;
  readonly version: string;
  /** `older`: its version sends no reports. `silent`: it has sent none lately. */
  readonly report: HealthReport | "older" | "silent";
}

/** The seconds until the first certificate of this node expires; null without TLS. */
export function certificateSecondsOf({ clients, peers }: NodeInspection): number | null {
  const seconds = [clients?.tlsExpiresSeconds, peers?.tlsExpiresSeconds].map(Number).filter(Number.isFinite);
  return seconds.length === 0 ? null : Math.min(...seconds);
}

/** Null while some actors of this node do not run. */
export function ownReport(node: NodeInspection, { backupAgeMaxHours }: Settings): HealthReport | null {
  const { clients, peers, storage, raft, history } = node;
  if (clients?.lastBackupAt === undefined || peers === undefined || storage?.spaceLow === undefined) return null;
  const limits = raft?.role === "leader" ? String(raft.limits ?? "").split(" ") : [];
  return {
    accessDigest: String(clients.accessDigest ?? ""),
    trustDigest: [clients.tlsTrustDigest, peers.tlsTrustDigest].join(" ").trim(),
    hasAccessFailed: Boolean(clients.accessReloadFailed),
    haveKeysFailed: Boolean(clients.keysReloadFailed),
    hasCertificateFailed: Boolean(clients.tlsReloadFailed || peers.tlsReloadFailed),
    certificateSeconds: certificateSecondsOf(node),
    isDiskLow: storage.spaceLow === 1,
    lastBackupAt: newestBackup([Number(clients.lastBackupAt), Number(peers.lastBackupAt)], Date.now()),
    backupAgeMaxHours,
    leaderLimit: totalLimits.find((limit) => limits.includes(limit)) ?? "",
    historySpans: JSON.parse(String(history?.spans ?? "[]")),
  };
}

interface Dated {
  readonly report: HealthReport;
  readonly at: Instant;
}

export interface Reports {
  /** Sends a report to all connected nodes now. */
  readonly send: () => Promise<void>;
  readonly receive: (from: NodeId, report: HealthReport) => void;
  /** The node may come back with other files. */
  readonly forget: (node: NodeId) => void;
  readonly inspect: () => Inspection;
  readonly stop: () => void;
}

/** `handshakes` has the last one of each node, and `wayTo` returns a stream while that node is connected. */
export function startReports(
  { settings, log, now, post, nodeStarted, inspectNode }: ActorContext<"peers">,
  handshakes: ReadonlyMap<NodeId, Pick<Hello, "software" | "knowsReports">>,
  wayTo: (node: NodeId) => Pick<Link, "send"> | undefined,
): Reports {
  const received = new Map<NodeId, Dated>();
  let own: Dated | undefined;
  let leaderLimit = "";
  let lastBackupAt = readLastBackup(settings.dataDir);
  let isInspecting = false;
  const connected = () => [...handshakes].filter(([node]) => wayTo(node) !== undefined);

  async function send(): Promise<void> {
    if (isInspecting) return;
    isInspecting = true;
    const node = await nodeStarted()
      .then(inspectNode)
      .catch((): NodeInspection => ({}));
    isInspecting = false;
    const report = ownReport(node, settings);
    if (report === null) return;
    own = { report, at: now() };
    noteLimit();
    for (const [to, { knowsReports }] of handshakes) if (knowsReports) wayTo(to)?.send({ type: "report", report });
  }

  function noteLimit(): void {
    const full = [own, ...received.values()].find(
      (each) => each?.report.leaderLimit && now() - each.at <= limitValidMs,
    );
    const reason = full?.report.leaderLimit ?? "";
    if (reason !== leaderLimit) post("history", { type: "leaderLimit", reason });
    leaderLimit = reason;
  }

  function reportOf(node: NodeId): Reporter["report"] {
    if (!handshakes.get(node)?.knowsReports) return "older";
    const last = received.get(node);
    return last === undefined || now() - last.at > validMs ? "silent" : last.report;
  }

  let ticks = 0;
  const timer = setInterval(() => {
    noteLimit();
    if (++ticks % (reportMs / tickMs) === 0 || own?.report.leaderLimit) void send();
  }, tickMs).unref();
  return {
    send,
    receive: (from, report) => {
      received.set(from, { report, at: now() });
      noteLimit();
      // A backup still counts when the node that has sent it is gone.
      const newest = newestBackup([lastBackupAt, report.lastBackupAt], Date.now());
      if (newest === lastBackupAt || newest === 0) return;
      lastBackupAt = newest;
      void writeLastBackup(settings.dataDir, newest, log);
    },
    forget: (node) => void received.delete(node),
    inspect: () => ({
      lastBackupAt,
      reporters: JSON.stringify(
        connected().map(([node, { software }]): Reporter => ({ node, version: software, report: reportOf(node) })),
      ),
    }),
    stop: () => clearInterval(timer),
  };
}

/** Reads what `inspect` has returned. */
export const reportersIn = (peers: Inspection | undefined): Reporter[] => JSON.parse(String(peers?.reporters ?? "[]"));
