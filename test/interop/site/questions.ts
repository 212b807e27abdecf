// Questions for the search of the site. Each has the sections that answer it, of which one must be among the first
// three results.

/** The question, its answers as PAGE#anchor in `docs`, and the GitHub thread that it comes from. */
type Question = readonly [question: string, answers: readonly string[], source?: string];

const modes = "use/LOCKS#modes-exclusive-read-write-lock-and-semaphore";
const cron = "use/RECIPES#a-cron-job-on-many-hosts";
const lost = "use/TROUBLESHOOTING#a-lock-is-lost-lost";
const ranTwice = "use/TROUBLESHOOTING#a-job-ran-twice";
const renewal = "use/CONCEPTS#leases-ttl-and-automatic-renewal";
const guarantee = "use/CONCEPTS#mutual-exclusion-in-a-network-partition";
const inspecting = "use/CLI#inspecting-locks-check-who-holds-a-lock";
const tryLock = "use/JAVA#try-a-lock-without-waiting-trylock";

export const questions: readonly Question[] = [
  ["cron", [cron]],
  ["Prisma", ["../examples/fencing/#prisma"]],
  ["lock lost", [lost]],
  ["rotate certificate", ["operate/RUNBOOK#renew-the-certificates"]],
  ["leader election", ["use/RECIPES#leader-election-among-replicas"]],
  ["semaphore", [modes]],
  ["job ran twice", [ranTwice]],
  ["restore a backup", ["operate/RUNBOOK#restore-the-cluster", "../helm/lockmgr/#restore-a-backup"]],
  ["Prometheus alerts", ["operate/MONITORING#prometheus-alerts"]],
  ["split brain", ["operate/ACCIDENTS#split-brain"]],
  ["how do I replace a node", ["operate/RUNBOOK#replace-a-node"]],
  ["read write lock", [modes]],
  ["high availability", ["operate/DEPLOYMENT#a-secure-cluster"]],
  ["max hold time", ["use/CLIENTS#maximum-hold-time"]],
  ["who holds a lock", [inspecting]],
  ["extend lock ttl", [renewal]],
  ["tryLock", [tryLock]],
  ["getting started", ["use/TUTORIAL#getting-started"]],
  ["acquire timeout", ["use/CLIENTS#waiting-and-acquire-timeouts", "use/JAVA#acquire-timeout"]],
  ["graceful shutdown", ["use/RECIPES#graceful-shutdown"]],
  ["permission denied", ["operate/SECURITY#permission-denied-and-other-errors"]],
  ["force unlock", ["operate/OPERATIONS#force-release-a-stuck-lock"]],
  ["environment variables", ["operate/CONFIGURATION#environment-variables-and-flags"]],
  ["mTLS", ["operate/SECURITY#authenticate-with-a-token-or-mtls"]],
  ["Celery", ["use/QUEUES#deduplicate-queued-jobs-with-celery-or-bullmq"]],
  ["holdAtMostMs", ["use/SDK#set-a-maximum-hold-time"]],
  ["install on Kubernetes", ["operate/DEPLOYMENT#kubernetes"]],

  ["lock released prematurely", [lost], "redisson/redisson#5698"],
  ["watchdog", [renewal], "redisson/redisson#4405"],
  ["callback on renewal failure", ["use/CLIENTS#renewal-failures-and-lost-locks"], "redisson/redisson#4698"],
  ["fair lock", ["use/LOCKS#waiting-and-fairness"], "redisson/redisson#3429"],
  ["unlock from another thread", ["use/JAVA#unlocking-from-another-thread"], "redisson/redisson#2807"],
  ["waits forever", ["use/TROUBLESHOOTING#a-call-hangs-or-waits-forever"], "redisson/redisson#1626"],
  ["reentrant lock", ["use/NESTING#reentrant-locks"], "redisson/redisson#7251"],
  ["check if lock has expired", ["use/CLIENTS#check-whether-a-lock-has-expired"], "mike-marcacci/node-redlock#313"],
  ["check if locked without acquiring", [inspecting], "mike-marcacci/node-redlock#155"],
  ["do not wait for lock", [tryLock, "use/CLIENTS#waiting-and-acquire-timeouts"], "mike-marcacci/node-redlock#289"],
  ["unable to reach quorum", ["operate/OPERATIONS#requests-fail"], "mike-marcacci/node-redlock#168"],
  ["lock in use or network error", ["use/CLIENTS#errors"], "mike-marcacci/node-redlock#19"],
  ["lock key naming", ["use/CONCEPTS#lock-keys-and-naming"], "mike-marcacci/node-redlock#195"],
  ["unit test scheduled job", ["use/TESTING#unit-test-a-scheduled-job"], "lukas-krecan/ShedLock#326"],
  ["reset locks in tests", ["use/TESTING#reset-locks-between-tests"], "lukas-krecan/ShedLock#174"],
  ["job runs twice clock skew", [ranTwice], "lukas-krecan/ShedLock#6"],
  ["only one job instance at a time", [cron], "lukas-krecan/ShedLock#1596"],
  ["network partition", [guarantee], "etcd-io/etcd#10125"],
  ["lock held by two clients", ["use/CONCEPTS#can-a-lock-be-held-by-two-clients"], "etcd-io/etcd#10811"],
  ["mutual exclusion guarantee", [guarantee], "etcd-io/etcd#11457"],
];
