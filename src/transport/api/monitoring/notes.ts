// How to read the metrics: what applies to several of them, and so fits no help text. docs/reference/METRICS.md shows
// these paragraphs of Markdown above its tables.

import { accessDenied, overLimit } from "../metrics.ts";
import { errorCodes, errorStatuses } from "./activity.ts";

const anyOf = (values: readonly string[]): string =>
  new Intl.ListFormat("en-GB", { type: "disjunction" }).format(values.map((value) => `\`${value}\``));

export const generalNotes = (): readonly string[] => [
  `No label contains a lock name or an owner. Histogram buckets double in size: from 64 µs to 34 s for latency, flush
  time and apply time, and from 1 ms to 19 hours for the others.`,
  `A node also exports the [standard metrics](https://github.com/siimon/prom-client#default-metrics) \`process_*\` and
  \`nodejs_*\`. The heap and event loop metrics describe only the thread that serves HTTP.`,
];

/** By the sections of `metricTable`. */
export const sectionNotes = (): Readonly<Record<string, readonly string[]>> => ({
  Requests: [
    `If a request waits for a lock, its latency ends when it enters the queue, and \`lockmgr_lock_wait_seconds\`
    measures the wait.`,
    `A request has failed if its \`code\` is ${anyOf(errorCodes)}. The \`com.geastalt.lock.grpc\` interface reports a
    failure in the \`status\` label instead, as ${anyOf(errorStatuses)}. A held lock, a stale token and an invalid
    request are not failures of the service. Neither is a request that exceeds its principal's limits, whose \`status\`
    is \`${overLimit}\`.`,
    `A request that is denied access has the \`status\` \`${accessDenied}\`. Its \`code\` is \`UNAUTHENTICATED\` for
    missing, unknown or expired credentials, and \`PERMISSION_DENIED\` for a missing permission. A session, watch or
    backup that is denied, or ended because its token was revoked, counts as one request and not as a stream. Failed TLS
    handshakes, unknown paths and the console's requests before you sign in are not counted.`,
    `If the leader rejects a forwarded request, both nodes count it in \`lockmgr_gateway_refused_total\`.`,
  ],
  Locks: [
    `Every node has the whole lock table, so take the maximum of these gauges, from nodes whose
    \`lockmgr_raft_has_leader\` is 1. Sum the counters and histograms, because only the leader counts. The sum misses
    events that an old leader started and a new leader committed.`,
    `Wait and hold times are at most about 3 % too high. If a grant or a wait predates the node's start or a snapshot
    that it received, the node counts from that point. The \`_count\` of these histograms shows how waits and grants
    ended: \`ending="expired"\` is a lost lock. A request that is granted immediately does not count as a wait.`,
  ],
  Principals: [
    `These metrics require an access file. There are series for each of its principals, and for removed principals that
    still have entries in the lock table. A reader that may not see all locks gets only its own series. The \`bytes\`
    limit is the lower of a principal's \`limits.bytes\` and its share of the table.`,
  ],
});
