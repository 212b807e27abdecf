# Alerts for operators. `critical`: clients may be unable to get locks. `warning`: needs attention soon. `info`:
# explains other alerts. The rules expect one job for each cluster, and the label `node`.
#
# `description` is the condition in words, and `runbook` the first step. `runbook_url` is the path of the procedure in
# the repository and in the archive. To make it a link, put the address of your copy before it.
#
# `npm run generate` writes docs/reference/ALERTS.md from these annotations. Keep each on one line, in double quotes.
groups:
  - name: lockmgr
    rules:
      - alert: LockmgrNodeDown
        # Docker removes the DNS name of a stopped container, so its target disappears. The second part of the
        # expression reports such a node for another hour.
        expr: |
          up{job=~".*lockmgr.*"} == 0
          or (last_over_time(up{job=~".*lockmgr.*"}[1h]) unless on (node) up{job=~".*lockmgr.*"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} is down"
          description: "A node cannot be scraped for 1 minute."
          runbook: "Read the last line of the node's log and its exit code, then start the node again."
          runbook_url: "docs/operate/OPERATIONS.md#a-node-does-not-start"
      - alert: LockmgrNoLeader
        expr: max by (job) (lockmgr_raft_has_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "no node of {{ $labels.job }} can reach a leader; all requests fail"
          description: "No node has a leader for 30 seconds."
          runbook: "Start the missing nodes until a majority runs, and check that they reach each other on `REGION_PORT`."
          runbook_url: "docs/operate/OPERATIONS.md#requests-fail"
      - alert: LockmgrNotReady
        expr: lockmgr_clients_ready == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} is not ready to serve clients"
          description: "A node is not ready for 1 minute."
          runbook: "Read the reason at `/readyz`. If the node has no leader, check the network between it and the others."
          runbook_url: "docs/operate/OPERATIONS.md#health-checks"
      - alert: LockmgrRegionUnreachable
        expr: min by (region) (lockmgr_region_reachable) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "region {{ $labels.region }} is unreachable"
          description: "A node cannot reach a region for 2 minutes."
          runbook: "Check the nodes of that region, and the network to it."
          runbook_url: "docs/operate/OPERATIONS.md#requests-fail"
      - alert: LockmgrDiskSpaceLow
        expr: lockmgr_storage_space_low > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "disk space is low on {{ $labels.node }}; while it leads, new locks are rejected"
          description: "Disk space is low for 1 minute."
          runbook: "Make room on the disk of `DATA_DIR`, or raise `STORAGE_MAP_BYTES`."
          runbook_url: "docs/operate/OPERATIONS.md#disk-or-memory-is-nearly-full"
      - alert: LockmgrRequestsFailing
        # Requests that are over a principal's own limit, or are denied access, count on neither side. So they can
        # neither raise nor hide this alert.
        expr: |
          sum by (node) (
            rate(lockmgr_requests_total{code=~"UNAVAILABLE|RESOURCE_EXHAUSTED|DEADLINE_EXCEEDED|INTERNAL", status!="OVER_LIMIT"}[2m])
            or rate(lockmgr_requests_total{status=~"LOCK_STATUS_QUORUM_FAILED|LOCK_STATUS_NOT_LEADER|LOCK_STATUS_TIMEOUT"}[2m])
          ) / sum by (node) (rate(lockmgr_requests_total{status!~"OVER_LIMIT|ACCESS_DENIED"}[2m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.node }} fail"
          description: "More than 5 % of the requests to a node fail for 5 minutes."
          runbook: "Find the reason in the panel Rejected requests. If it is empty, see the panel Requests by outcome."
          runbook_url: "docs/operate/OPERATIONS.md#requests-fail"
      - alert: LockmgrOtherCluster
        expr: max by (job, stranger, address, cluster_uid) (lockmgr_peers_stranger) == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has met {{ $labels.stranger }} at {{ $labels.address }}, of the other cluster {{ $labels.cluster_uid }}"
          description: "A member has met a node of another cluster in the last minute."
          runbook: "If clients use both clusters, this is a split brain: stop one of them. Otherwise stop that node, or correct the addresses."
          runbook_url: "docs/operate/ACCIDENTS.md#split-brain"
      - alert: LockmgrDiskFilling
        expr: lockmgr_storage_used_ratio > 0.7 unless lockmgr_storage_space_low > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of {{ $labels.node }} is used; the limit is 80%"
          description: "More than 70 % of a disk is used for 15 minutes."
          runbook: "Make room on the disk of `DATA_DIR`, or raise `STORAGE_MAP_BYTES`, before new locks are rejected."
          runbook_url: "docs/operate/OPERATIONS.md#disk-or-memory-is-nearly-full"
      - alert: LockmgrMemoryShort
        expr: lockmgr_memory_short > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "memory is short on {{ $labels.node }}, so it can reject calls that would have to wait"
          description: "Memory is short for 1 minute."
          runbook: "Give the node more memory, or set `MEMORY_BYTES_MAX` if it has more than it has detected."
          runbook_url: "docs/operate/CONFIGURATION.md#memory"
      - alert: LockmgrLockTableNearlyFull
        expr: lockmgr_lock_bytes / lockmgr_lock_bytes_max > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the lock table of {{ $labels.node }} is nearly full; at LOCK_TABLE_BYTES_MAX, new locks are rejected"
          description: "The lock table uses more than 80 % of its limit for 5 minutes."
          runbook: "Find the principal with `lockmgr usage` and its locks with `lockmgr ls`, or raise `LOCK_TABLE_BYTES_MAX`."
          runbook_url: "docs/operate/OPERATIONS.md#disk-or-memory-is-nearly-full"
      - alert: LockmgrPrincipalAtLimit
        # A node without a leader does not learn that usage has fallen.
        expr: |
          max by (job, principal) (lockmgr_principal_used_ratio and on (job, node) lockmgr_raft_has_leader == 1) >= 1
          or sum by (job, principal) (rate(lockmgr_principal_refused_total{reason=~"quota|rate-limited"}[2m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the principal {{ $labels.principal }} of {{ $labels.job }} is at one of its limits"
          description: "For 5 minutes, a principal is at a limit, or its requests are rejected because of one."
          runbook: "Find the limit with `lockmgr usage` or in the row Principals. Repair the client, or raise its `limits` in the access file."
          runbook_url: "docs/operate/SECURITY.md#the-access-file"
      - alert: LockmgrClientsRejected
        # The range spans the pauses of a job that runs every minute, and a single rejection leaves it before `for` has
        # passed. A series appears with its first rejection, which `increase` misses, so the second part finds new ones.
        expr: |
          count by (job) (
            increase(lockmgr_requests_total{status="ACCESS_DENIED"}[3m]) > 0
            or (lockmgr_requests_total{status="ACCESS_DENIED"} > 0 unless lockmgr_requests_total{status="ACCESS_DENIED"} offset 3m)
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} keeps rejecting clients for their credentials or permissions"
          description: "Clients are denied access at least once every 3 minutes, for 10 minutes."
          runbook: "Find the client's address and the reason in the audit log. Give it a valid token or the missing permission, or stop it."
          runbook_url: "docs/operate/RUNBOOK.md#find-a-rejected-client"
      - alert: LockmgrOverloaded
        expr: sum by (node) (rate(lockmgr_gateway_refused_total{reason=~"overloaded|waiting-full"}[2m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is overloaded and rejects requests"
          description: "A node rejects more than one request per second as overload for 5 minutes."
          runbook: "Find the busy client with `lockmgr top --clients`, or in the node's log. Reduce its concurrency, or make it pause between retries."
          runbook_url: "docs/operate/RUNBOOK.md#find-a-busy-client"
      - alert: LockmgrSlowRequests
        expr: histogram_quantile(0.99, sum by (node, le) (rate(lockmgr_request_seconds_bucket[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "1% of the requests to {{ $labels.node }} take longer than {{ $value | humanizeDuration }}"
          description: "The p99 latency is above 1 second for 10 minutes."
          runbook: "Look for a busy client with `lockmgr top --clients`. If none stands out, compare the panels Admission wait, Flush time, Apply time, CPU and Round trips to find where the time goes."
          runbook_url: "docs/operate/RUNBOOK.md#find-a-busy-client"
      - alert: LockmgrSlowDisk
        expr: histogram_quantile(0.99, sum by (node, le) (rate(lockmgr_storage_flush_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "1% of the flushes of {{ $labels.node }} take longer than {{ $value | humanizeDuration }}"
          description: "The p99 flush time is above 100 ms for 10 minutes."
          runbook: "Stop other programs that write to this disk, or move `DATA_DIR` to a faster one."
          runbook_url: "docs/operate/OPERATIONS.md#a-disk-is-slow"
      - alert: LockmgrThreadHung
        # The counter also shows a hang between two scrapes, and one after which the node has exited.
        expr: increase(lockmgr_thread_hangs_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "the thread {{ $labels.thread }} of {{ $labels.node }} has hung in the last 10 minutes"
          description: "A thread of a node has stopped responding in the last 10 minutes."
          runbook: "Check the node for swapping, a CPU limit and a nearly full heap. A longer election timeout does not help."
          runbook_url: "docs/operate/OPERATIONS.md#a-thread-hangs"
      - alert: LockmgrLogLinesDropped
        expr: increase(lockmgr_log_lines_dropped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has dropped log lines in the last 10 minutes"
          description: "A node has dropped log lines in the last 10 minutes."
          runbook: "Repair the program that reads the node's log, or make room on the log's disk. Audit lines may be missing."
          runbook_url: "docs/operate/MONITORING.md#logs"
      - alert: LockmgrFollowerBehind
        expr: lockmgr_raft_behind_max > 10000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "a follower lacks {{ $value }} log entries of the leader {{ $labels.node }}"
          description: "A follower is more than 10,000 entries behind for 10 minutes."
          runbook: "Find the follower with `lockmgr member list`, and check its disk and its network."
          runbook_url: "docs/operate/OPERATIONS.md#members"
      - alert: LockmgrMemberCritical
        expr: max by (job, member) (lockmgr_member_critical) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the loss of {{ $labels.member }} would stop {{ $labels.job }}"
          description: "For 5 minutes, the loss of one member would stop a cluster of three or more."
          runbook: "Start the members that are missing. If all run, add nodes or regions."
          runbook_url: "docs/operate/CONFIGURATION.md#member-risks"
      - alert: LockmgrMemberMayCreateCluster
        expr: |
          max by (job, member) (lockmgr_member_may_create_cluster) == 1
          and on (job) max by (job) (lockmgr_raft_voters) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} may create a second cluster if it loses its data"
          description: "For 1 hour, a member of a cluster with several voters lacks `CREATE_CLUSTER=false`."
          runbook: "Set `CREATE_CLUSTER=false` on this member, and restart it."
          runbook_url: "docs/operate/OPERATIONS.md#prevent-a-second-cluster"
      - alert: LockmgrMemberReplaced
        expr: sum by (job) (increase(lockmgr_raft_members_replaced_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "a member of {{ $labels.job }} had lost its data, and was replaced"
          description: "A member with lost data was replaced in the last hour."
          runbook: "The log of the leader names the member. Find out why its `DATA_DIR` was empty or old."
          runbook_url: "docs/operate/ACCIDENTS.md#disk-failure"
      - alert: LockmgrFrequentElections
        expr: max by (job) (increase(lockmgr_raft_leader_changes_total[10m])) > 5
        labels:
          severity: warning
        annotations:
          summary: "the leader of {{ $labels.job }} has changed more than 5 times in 10 minutes"
          description: "The leader has changed more than 5 times in 10 minutes."
          runbook: "Look for a slow disk, a busy machine or a bad network; otherwise raise `RAFT_ELECTION_TIMEOUT_MS` on all nodes. Raise the clients' TTLs first, or a failover can cost them their locks."
          runbook_url: "docs/operate/OPERATIONS.md#the-cluster-has-no-leader-or-the-leader-keeps-changing"
      - alert: LockmgrDeadlocks
        expr: sum by (job) (increase(lockmgr_lock_deadlocks_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "requests to {{ $labels.job }} were rejected because they would have caused a deadlock"
          description: "A request was rejected as a deadlock in the last 10 minutes."
          runbook: "The client's error lists the cycle. Acquire these locks in one request, or always in the same order."
          runbook_url: "docs/use/NESTING.md#deadlocks"
      - alert: LockmgrLocksLost
        expr: sum by (job) (increase(lockmgr_lock_hold_seconds_count{ending="expired"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "clients of {{ $labels.job }} have lost locks because their leases expired"
          description: "A lease has expired in the last 10 minutes while it held a lock. Adjust this alert if some of your jobs let their locks expire deliberately."
          runbook: "Look for crashed, paused or disconnected clients, nodes that lack CPU time, or too short a TTL."
          runbook_url: "docs/use/TROUBLESHOOTING.md#a-lock-is-lost-lost"
      - alert: LockmgrLongWait
        # A node without a leader does not learn that a wait has ended.
        expr: max by (job) (lockmgr_lock_longest_wait_seconds and lockmgr_raft_has_leader == 1) > 600
        labels:
          severity: warning
        annotations:
          summary: "a request has been waiting for a lock for {{ $value | humanizeDuration }}"
          description: "A request outside an election has been waiting for more than 10 minutes. Election candidates and `lockmgr run --standby` do not count. A replica that waits in a plain `run` or `withLock` does, because the service cannot distinguish it from a stuck job."
          runbook: "Find the holder with `lockmgr top`. If it is stuck, ask it to yield, or release the lock by force. Start a waiting replica with `run --standby`."
          runbook_url: "docs/operate/OPERATIONS.md#force-release-a-stuck-lock"
      - alert: LockmgrWaitsTimingOut
        # A request that does not wait is in no queue, so this histogram lacks it. A try-lock with a brief timeout is
        # in the subtracted bucket. The burst of a job that many hosts skip leaves the range before `for` has passed.
        expr: |
          sum by (job) (rate(lockmgr_lock_wait_seconds_count{outcome="timed-out"}[2m]))
          - sum by (job) (rate(lockmgr_lock_wait_seconds_bucket{outcome="timed-out", le="0.524288"}[2m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} waits per second time out in {{ $labels.job }}"
          description: "For 5 minutes, more than 6 waits per minute time out. Only waits of more than about half a second count, so try-locks and skipped jobs do not. A program that polls a held lock with a longer timeout does count. A wait that the program cancels, as with a Go context or an `AbortSignal`, does not, so limit waits with the client's own option."
          runbook: "Find the lock with `lockmgr top --since 15m --by refusals`, and its holder with `lockmgr check`."
          runbook_url: "docs/operate/OPERATIONS.md#waits-keep-timing-out"
      - alert: LockmgrCertificateExpiring
        expr: lockmgr_tls_expires_seconds < 7 * 24 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "a certificate of {{ $labels.node }} expires in {{ $value | humanizeDuration }}"
          description: "A certificate expires in less than 7 days."
          runbook: "Replace the files of the certificate. The node reads them without a restart."
          runbook_url: "docs/operate/RUNBOOK.md#renew-the-certificates"
      - alert: LockmgrReloadFailed
        expr: lockmgr_reload_failed > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} cannot load its new {{ $labels.what }}, and still uses the former"
          description: "For 5 minutes, a node cannot load a changed access file, certificate or key set. Revoked tokens may still work."
          runbook: "The node's log has the reason. Correct the file or the key set before a restart, and test files with `lockmgr serve --check`."
          runbook_url: "docs/operate/RUNBOOK.md#credentials"
      - alert: LockmgrAccessFilesDiffer
        expr: max by (job, member) (lockmgr_member_access_differs) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} has another access file than other members of {{ $labels.job }}"
          description: "For 15 minutes, a member has a different access file from most. Revoked tokens may still work. Remove this alert if your regions deliberately use different rules or token issuers."
          runbook: "Copy the current access file to every node, and check with `lockmgr health`."
          runbook_url: "docs/operate/MONITORING.md#health-check-warnings"
      - alert: LockmgrTokenReturned
        expr: max by (job) (lockmgr_tokens_returned) > 0
        labels:
          severity: warning
        annotations:
          summary: "a revoked token is valid again in {{ $labels.job }}"
          description: "A revoked token is back in a node's access file."
          runbook: "`lockmgr health` names its principal. Remove the token again, or confirm it if it is meant to work."
          runbook_url: "docs/operate/SECURITY.md#a-revoked-token-returns"
      - alert: LockmgrCleartextAllowed
        expr: max by (job) (max_over_time(lockmgr_peer_cleartext_allowed[5m])) == 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: "nodes of {{ $labels.job }} still accept other nodes without TLS"
          description: "For 1 day, nodes with TLS have accepted nodes without it."
          runbook: "Finish the change to TLS: when all nodes have certificates, remove `PEER_TLS_MODE` from each, and restart it."
          runbook_url: "docs/operate/SECURITY.md#enable-tls-on-a-running-cluster"
      # A node forgets its last backup when it stops, so this rule also reads its own last result. Until the first
      # backup, it keeps the time at which a node first asked for the alert.
      - record: job:lockmgr_backup_timestamp_seconds:max
        expr: |
          max by (job) (lockmgr_backup_timestamp_seconds > 0 or last_over_time(job:lockmgr_backup_timestamp_seconds:max[2d]))
            and on (job) lockmgr_backup_age_max_seconds
          or max by (job) (lockmgr_backup_age_max_seconds > 0) * 0 + time()
      - alert: LockmgrBackupOld
        expr: time() - job:lockmgr_backup_timestamp_seconds:max > max by (job) (lockmgr_backup_age_max_seconds > 0)
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has had no backup for {{ $value | humanizeDuration }}"
          description: "The newest backup is older than `BACKUP_AGE_MAX_HOURS`. The alert is off while that setting is 0. Until the first backup, the age counts from when Prometheus first saw the setting."
          runbook: "Read the log of the backup job, and make a backup with `lockmgr snapshot save`."
          runbook_url: "docs/operate/OPERATIONS.md#backups"
      - alert: LockmgrLeaderChanged
        expr: max by (job) (increase(lockmgr_raft_leader_changes_total[5m])) > 0
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.job }} has a new leader"
          description: "The leader has changed in the last 5 minutes."
          runbook: "This is normal during a restart. Otherwise read the log of the previous leader."
          runbook_url: "docs/operate/MONITORING.md#logs"
