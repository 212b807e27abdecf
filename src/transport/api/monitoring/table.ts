// All metrics of a node. `/metrics` and docs/reference/METRICS.md are written from this table.

import type { RegionView } from "../../../actors/core/messages.ts";
import { threadsOf } from "../../../host/placement.ts";
import { factsOf } from "../../node-facts.ts";
import { principalRefusals, type Reading } from "../metrics.ts";
import { reasonWord } from "../status-codes.ts";
import { secondsAhead } from "./counter-lead.ts";
import type { MemberRisks } from "./member-risks.ts";
import { by, counter, derived, gauge, histogram, long, type Metric, reported, type Source, short } from "./metric.ts";
import { type PrincipalUsage, type Resource, resources } from "./principals.ts";
import { accessGroups, healthOfMembers } from "./warnings.ts";

const isRequest = ({ isStream }: Reading): boolean => !isStream;
const isStream = ({ isStream }: Reading): boolean => isStream;

const callEnds = (isShown: (meter: Reading) => boolean, labels: readonly string[]): Source => ({
  labels: ["method", "interface", ...labels],
  read: ({ meters }) =>
    meters
      .filter(isShown)
      .flatMap(({ labels, ends }) =>
        ends.map(({ code, status, count }) => [[labels.method, labels.interface, code, status], count] as const),
      ),
});

const callDurations = (isShown: (meter: Reading) => boolean): Source => ({
  labels: ["method", "interface"],
  read: ({ meters }) =>
    meters.filter(isShown).map(({ labels, durations }) => [[labels.method, labels.interface], durations]),
});

const byRegion = (read: (view: RegionView) => number | null): Source => ({
  labels: ["region"],
  read: ({ regions }) => regions.map((view) => [[view.region], read(view)]),
});

const byThread = (key: "hung" | "hangs"): Source => ({
  labels: ["thread"],
  read: ({ node: { clients }, settings }) =>
    threadsOf(settings).map(({ name }) => [[name], clients && Number(clients[`${key}:${name}`] ?? 0)]),
});

const counterLead = derived("lock.fencingToken", (_, { node, wallNow }) => secondsAhead(node, wallNow));

const byMember = (risk: keyof MemberRisks): Source => ({
  labels: ["member"],
  read: ({ members }) =>
    [...members].map(([member, { [risk]: has }]) => [[member], has === undefined ? null : Number(has)]),
});

const accessDiffers: Source = {
  labels: ["member"],
  read: ({ node, settings }) =>
    accessGroups(healthOfMembers(factsOf(node), settings)).flatMap((group, index) =>
      group.map((member) => [[member], Math.sign(index)] as const),
    ),
};

const strangers: Source = {
  labels: ["stranger", "address", "cluster_uid"],
  read: (sources) =>
    (factsOf(sources.node).peers?.strangers ?? []).map(({ node, address, uid }) => [[node, address, uid], 1]),
};

const byPrincipal = (read: (principal: PrincipalUsage) => number | undefined): Source => ({
  labels: ["principal"],
  read: ({ principals }) => principals.map((principal) => [[principal.name], read(principal)]),
});

const usageOf = (resource: Resource): Source => byPrincipal(({ used }) => used?.[resource]);
const callsOf = ({ calls }: PrincipalUsage, slot: number): number | undefined =>
  calls ? (calls[slot] ?? 0) : undefined;
const ownRequests = byPrincipal((principal) => callsOf(principal, 0));

/** What an actor reports for each principal, under this key, a colon and the name. */
const countedFor = (actor: "gateway" | "clients", key: string): Source => ({
  labels: ["principal"],
  read: ({ node: { [actor]: reported }, principals }) =>
    principals.map(({ name }) => [[name], reported && Number(reported[`${key}:${name}`] ?? 0)]),
});
const logEntries = countedFor("gateway", "logEntries");
const logBytes = countedFor("gateway", "logBytes");
const auditLines = countedFor("clients", "auditLines");
const auditLinesLeftOut = countedFor("clients", "auditLinesLeftOut");

const ownRefusals: Source = {
  labels: ["principal", "reason"],
  read: ({ principals }) =>
    principals.flatMap((principal) =>
      principalRefusals.map(
        (reason, at) => [[principal.name, reasonWord(reason)], callsOf(principal, 1 + at)] as const,
      ),
    ),
};

const usedShares: Source = {
  labels: ["principal", "limit"],
  read: ({ principals }) =>
    principals.flatMap(({ name, used, limits }) =>
      resources.map((resource) => {
        const limit = limits[resource];
        return [[name, resource], used && limit !== undefined ? used[resource] / Math.max(1, limit) : null] as const;
      }),
    ),
};

const failedReloads = by("what", {
  "access-file": "clients.accessReloadFailed",
  "jwt-keys": "clients.keysReloadFailed",
  "client-certificate": "clients.tlsReloadFailed",
  "node-certificate": "peers.tlsReloadFailed",
});

/** Each I/O thread reads the files itself, and their numbers are added up. */
const reloads: Source = {
  labels: failedReloads.labels,
  read: (sources) =>
    failedReloads.read(sources).map(([what, failed]) => [what, typeof failed === "number" ? Math.sign(failed) : null]),
};

const gatewayRefusals = by("reason", {
  "no-leader": "gateway.refusedNoLeader",
  "no-quorum": "gateway.refusedNoQuorum",
  "unknown-outcome": "gateway.refusedUnknownOutcome",
  overloaded: "gateway.refusedOverloaded",
  "waiting-full": "gateway.refusedWaitingFull",
  "disk-full": "gateway.refusedDiskFull",
  "log-full": "gateway.refusedLogFull",
  "lock-table-full": "gateway.refusedLockTableFull",
  "not-upgraded": "gateway.refusedNotUpgraded",
  stopping: "gateway.refusedStopping",
});

/** The admission queue rejects calls before they reach the gateway. */
const refusals: Source = {
  ...gatewayRefusals,
  read: (sources) =>
    gatewayRefusals.read(sources).map(([labels, count]) => {
      const beforeGateway = labels[0] === "overloaded" ? reported(sources, "clients.admissionRejected") : 0;
      return [labels, typeof count === "number" ? count + Number(beforeGateway ?? 0) : count];
    }),
};

const waits = by("outcome", {
  granted: "lock.waitsGranted",
  "timed-out": "lock.waitsTimedOut",
  cancelled: "lock.waitsCancelled",
  "lease-ended": "lock.waitsLeaseEnded",
});

const holds = by("ending", {
  released: "lock.holdsReleased",
  expired: "lock.holdsExpired",
  revoked: "lock.holdsRevoked",
  forced: "lock.holdsForced",
});

const longestWait = derived("lock.waitingSince", (since, { now }) =>
  typeof since === "number" ? Math.max(0, Math.round(now - since)) / 1e3 : 0,
);
const isLeader = derived("raft.role", (role) => (role === "leader" ? 1 : 0));
const stalled = derived("lease.stalledMs", (ms) => Number(ms) / 1e3);
const reachable = byRegion(({ isReachable }) => (isReachable ? 1 : 0));
const roundTrips = byRegion(({ roundTrip }) => (roundTrip === null ? null : roundTrip / 1e3));
const version: Source = { labels: ["version"], read: ({ settings }) => [[[settings.version], 1]] };
const lastBackup = derived("clients.lastBackupAt", (ms) => Number(ms) / 1e3);
const backupAgeMax: Source = { labels: [], read: ({ settings }) => [[[], settings.backupAgeMaxHours * 3_600]] };
const certificates = by("for", { clients: "clients.tlsExpiresSeconds", nodes: "peers.tlsExpiresSeconds" });

/** By the sections of docs/reference/METRICS.md. notes.ts has what applies to several metrics. */
export const metricTable: Readonly<Record<string, readonly Metric[]>> = {
  Requests: [
    counter("requests_total", callEnds(isRequest, ["code", "status"]), "Requests that have ended, also in sessions."),
    histogram("request_seconds", callDurations(isRequest), short, "Latency of requests, without waiting for locks."),
    counter("streams_total", callEnds(isStream, ["code"]), "Sessions, watches and backups that have ended."),
    histogram("stream_seconds", callDurations(isStream), long, "Lifetime of sessions, watches and backups."),
    histogram(
      "entrance_wait_seconds",
      "clients.admissionWaits",
      short,
      "Time that requests have waited for admission.",
    ),
    counter("gateway_refused_total", refusals, "Requests that were rejected, or got no response from a leader."),
    counter("gateway_responses_total", "gateway.requestsAnswered", "Outcomes sent to clients and to other nodes."),
    gauge("gateway_inflight", "gateway.inflight", "Requests in progress that do not wait for a lock."),
    gauge("gateway_inflight_bytes", "gateway.inflightBytes", "Size of the requests in progress."),
    gauge("gateway_waiting", "gateway.waiting", "Requests that may wait for a lock through this node."),
    gauge("gateway_waiting_bytes", "gateway.waitingBytes", "Size of the requests that may wait."),
  ],
  Locks: [
    histogram("lock_wait_seconds", waits, long, "Time that requests have spent in queues. Counted by the leader."),
    histogram("lock_hold_seconds", holds, long, "Time from a grant to its end. Counted by the leader."),
    counter("lock_leases_expired_total", "lock.leasesExpired", "Leases that have expired. Counted by the leader."),
    counter("lock_deadlocks_total", "lock.deadlocksRejected", "Requests rejected as deadlocks. Counted by the leader."),
    gauge("lock_locks", "lock.locks", "Locks that are held."),
    gauge("lock_leases", "lock.leases", "Live leases."),
    gauge("lock_waiters", "lock.waiters", "Requests that wait in queues."),
    gauge("lock_queues", "lock.queues", "Locks for which requests wait."),
    gauge("lock_queue_length_max", "lock.queueLengthMax", "Requests in the longest queue."),
    gauge(
      "lock_longest_wait_seconds",
      longestWait,
      "How long the oldest request has waited so far, apart from candidates.",
    ),
    gauge("lock_delays", "lock.delays", "Ended grants whose lock-delay or minimum hold still lasts."),
    gauge("lock_fencing_token", "lock.fencingToken", "The last fencing token."),
    gauge("lock_lease_id", "lock.leaseId", "The id of the last lease that a client has opened."),
    gauge("lock_counters_ahead_seconds", counterLead, "How far tokens or lease ids are ahead of this node's clock."),
    gauge("lock_bytes", "lock.bytes", "Estimated memory of the lock table."),
    gauge("lock_bytes_max", "lock.bytesMax", "LOCK_TABLE_BYTES_MAX."),
    gauge("lock_history_bytes", "lock.bytesOfPast", "Estimated memory of recent outcomes and ended grants."),
    gauge("lock_outcomes", "lock.outcomes", "Outcomes that are kept to deduplicate retries."),
    gauge("lock_ended_grants", "lock.endedGrants", "Ended grants that are kept for late releases and retries."),
    gauge("lock_watches", "lock.watches", "Watches that this node serves, including one for each session."),
  ],
  Principals: [
    gauge("principal_leases", usageOf("leases"), "Leases that count for its limit."),
    gauge("principal_locks", usageOf("locks"), "Locks that it holds or waits for."),
    gauge("principal_waiters", usageOf("waiting"), "Its requests that wait in queues."),
    gauge("principal_bytes", usageOf("bytes"), "Estimated memory that it takes in the lock table."),
    gauge("principal_used_ratio", usedShares, "Used share of each limit that it has: leases, locks, waiting or bytes."),
    counter("principal_requests_total", ownRequests, "Its requests to this node that have ended."),
    counter("principal_refused_total", ownRefusals, "Its calls that failed as quota, rate-limited or forbidden."),
    counter("principal_log_entries_total", logEntries, "Log entries that it has caused. Counted by the leader."),
    counter("principal_log_bytes_total", logBytes, "Size of the requests in these entries. Counted by the leader."),
    counter("principal_audit_lines_total", auditLines, "Audit lines that it has caused."),
    counter("principal_audit_omitted_total", auditLinesLeftOut, "Audit lines that were left out because of its rate."),
  ],
  "Lease timers": [
    gauge("lease_alarms", "lease.alarms", "Timed waits, lock-delays, minimum holds and grace periods."),
    gauge("lease_renewals_pending", "lease.renewalsUnanswered", "Renewals that wait for their confirmation."),
    gauge("lease_stalled_seconds", stalled, "On the leader: by how much pauses of the process have extended leases."),
    counter("lease_expiries_proposed_total", "lease.expiriesProposed", "Expiries that this node has proposed."),
    counter("lease_alarms_proposed_total", "lease.alarmsProposed", "Ends of alarms that this node has proposed."),
  ],
  Replication: [
    gauge("raft_is_leader", isLeader, "1 if this node is the leader, otherwise 0."),
    gauge("raft_has_leader", "clients.hasLeader", "1 if this node can reach a leader, otherwise 0."),
    counter("raft_leader_changes_total", "clients.leaderChanges", "Leaders that this node has seen after its first."),
    gauge("raft_term", "raft.term", "The current term, which every election raises to the time."),
    gauge("raft_voters", "raft.voters", "Voters that this node knows, without learners."),
    counter(
      "raft_members_replaced_total",
      "raft.membersReplaced",
      "Voters with lost data that this node has replaced.",
    ),
    gauge("raft_transferring", "raft.transferring", "1 while this node transfers its leadership, otherwise 0."),
    gauge("raft_behind_max", "raft.behindMax", "On the leader: log entries that the slowest follower lacks."),
    gauge("raft_last_index", "raft.lastIndex", "The last entry of the log."),
    gauge("raft_durable_index", "raft.durableIndex", "The last entry that is flushed to disk."),
    gauge("raft_commit_index", "raft.commitIndex", "The last entry that is known to be committed."),
    gauge("lock_applied_index", "lock.appliedIndex", "The last entry that is applied to the lock table."),
    histogram("lock_apply_seconds", "lock.applyDurations", short, "Time to apply a batch of log entries."),
    gauge("raft_log_entries", "raft.logEntries", "Log entries in memory."),
    gauge("raft_log_bytes", "raft.logBytes", "Estimated memory of the log."),
    gauge("raft_log_bytes_max", "raft.logBytesMax", "The limit for the memory of the log."),
  ],
  Disk: [
    histogram("storage_flush_seconds", "storage.flushDurations", short, "Time to write and flush a batch of the log."),
    gauge("storage_disk_slow", "storage.diskSlow", "1 while the disk is too slow for an election, otherwise 0."),
    counter("storage_entries_appended_total", "storage.entriesAppended", "Log entries that were written."),
    gauge("storage_used_bytes", "storage.usedBytes", "Size of the log and the snapshots on disk."),
    gauge("storage_used_ratio", "storage.usedShare", "Used share of the disk, or of STORAGE_MAP_BYTES if higher."),
    gauge("storage_space_low", "storage.spaceLow", "1 while disk space is low, otherwise 0."),
    gauge("storage_snapshot_index", "storage.snapshotIndex", "The last entry in the newest snapshot."),
    counter("storage_snapshot_commits_total", "storage.snapshotCommits", "Commits to the database of snapshots."),
    gauge("lock_snapshot_in_progress", "lock.snapshotUnderWay", "1 while a snapshot is taken, otherwise 0."),
    gauge("history_file_bytes", "storage.historyBytes", "Size of the history of locks on disk."),
    gauge("history_failing", "history.failing", "1 while the history cannot be written, otherwise 0."),
    counter("history_batches_dropped_total", "history.batchesDropped", "Batches of records that were not written."),
    counter("history_files_replaced_total", "history.filesReplaced", "Damaged history files that were replaced."),
    gauge("backup_timestamp_seconds", lastBackup, "When this node last sent a whole backup; 0 if not since its start."),
    gauge("backup_age_max_seconds", backupAgeMax, "BACKUP_AGE_MAX_HOURS."),
  ],
  "Other nodes and regions": [
    gauge("member_critical", byMember("critical"), "1 if its loss would stop a cluster of three or more members."),
    gauge("member_may_create_cluster", byMember("mayCreateCluster"), "1 if it lacks CREATE_CLUSTER=false and JOIN."),
    gauge("member_access_differs", accessDiffers, "1 if its access file differs from that of most members."),
    gauge("peers_stranger", strangers, "1 for a node of another cluster that was met in the last minute; at most 8."),
    gauge("peers_links_up", "peers.linksUp", "Nodes to which this node has a connection."),
    gauge("peers_streams_open", "peers.streamsOpen", "Connections from other nodes."),
    counter("peers_streams_refused_total", "peers.streamsRefused", "Connections from other nodes that were rejected."),
    counter("peers_messages_dropped_total", "peers.messagesDropped", "Messages that could not be sent to members."),
    gauge("peers_pending_bytes", "peers.pendingBytes", "Bytes that wait to be sent to other nodes."),
    gauge("peer_cleartext_allowed", "peers.cleartextAllowed", "With TLS: 1 while nodes without TLS are accepted."),
    gauge("peer_cleartext_connections", "peers.cleartextConnections", "With TLS: connections of nodes without it."),
    gauge("region_regions", "region.regions", "Regions that have voters."),
    gauge("region_has_quorum", "region.hasQuorum", "0 while this node reaches too few regions, otherwise 1."),
    gauge("region_reachable", reachable, "1 if this node reaches a majority of the nodes of another region."),
    gauge("region_round_trip_seconds", roundTrips, "The last round trip to the nearest node of another region."),
  ],
  "The node and its clients": [
    gauge("info", version, "Always 1. The label has the version of the node."),
    gauge("clients_ready", "clients.ready", "1 if /readyz succeeds, otherwise 0."),
    gauge("thread_hung", byThread("hung"), "1 while a thread does not respond."),
    counter("thread_hangs_total", byThread("hangs"), "How often a thread has stopped responding."),
    counter("log_lines_dropped_total", "clients.logLinesDropped", "Log lines that could not be written."),
    gauge("tls_expires_seconds", certificates, "With TLS: how long the certificates for clients and nodes are valid."),
    gauge("reload_failed", reloads, "1 while a changed file or key set cannot be loaded, and the former stays in use."),
    gauge(
      "tokens_returned",
      "clients.tokensReturned",
      "With an access file: principals whose revoked token is valid again.",
    ),
    gauge("clients_grpc_port", "clients.grpcPort", "The port for gRPC."),
    gauge("clients_grpc_connections", "clients.grpcConnections", "Open gRPC connections."),
    gauge("clients_http_connections", "clients.httpConnections", "Open HTTP connections."),
    gauge("clients_calls", "clients.callsUnderWay", "Open requests and watches."),
    gauge("clients_streams", "clients.streams", "Open streams, and single calls that may wait for a lock."),
    gauge("clients_watches", "clients.watches", "Watches that clients have opened."),
    gauge("clients_reads_running", "clients.readsRunning", "Lists and other reads that are in progress."),
    gauge("memory_limit_bytes", "clients.memoryLimitBytes", "The node's memory limit."),
    gauge("memory_used_bytes", "clients.memoryUsedBytes", "The memory that counts against that limit."),
    gauge(
      "memory_short",
      derived("clients.memoryShort", (threads) => Math.sign(Number(threads))),
      "1 while memory is short, and for 10 s afterwards.",
    ),
    gauge("clients_reads_waiting", "clients.readsWaiting", "Reads that wait for admission."),
    gauge("clients_unsent_bytes", "clients.unsentBytes", "Bytes of responses that clients have not read."),
    counter("clients_slow_consumers_total", "clients.slowConsumers", "Responses aborted because they were not read."),
    gauge("clients_unfinished_bytes", "clients.unfinishedBytes", "Bytes of requests that have partly arrived."),
    counter("clients_slow_senders_total", "clients.unfinishedRequestsAborted", "Requests aborted while they arrived."),
  ],
};
