// Group commit: all jobs that are queued while one commit runs are part of the next commit, and are completed after its
// flush. A failed commit is never retried, because the contents of the page cache are unknown after a failed flush.

interface Job {
  /** Called when the job is durable. */
  readonly done: () => void;
  /** Called if its commit, or an earlier one, has failed. */
  readonly failed?: (error: Error) => void;
}

interface GroupCommits<SomeJob> {
  readonly enqueue: (job: SomeJob) => void;
  readonly count: () => number;
  /** Resolves with true when all jobs are durable and no more are enqueued, or with false after a failed commit. */
  readonly stop: () => Promise<boolean>;
}

/** Runs one commit at a time, each with all queued jobs. */
export function commitInGroups<SomeJob extends Job>(
  commit: (jobs: readonly SomeJob[]) => Promise<void>,
  fail: (error: Error) => void,
): GroupCommits<SomeJob> {
  let queue: SomeJob[] = [];
  let committing: readonly SomeJob[] = [];
  let running: Promise<void> | null = null;
  let failure: Error | null = null;
  let count = 0;

  async function run(): Promise<void> {
    // Wait until all messages of this turn have been processed, so that the first commit contains them all.
    await undefined;
    while (queue.length > 0) {
      committing = queue;
      queue = [];
      await commit(committing);
      count++;
      for (const job of committing) job.done();
    }
  }

  function start(): void {
    running = run()
      .catch((error: Error) => {
        failure = error;
        for (const job of [...committing, ...queue]) job.failed?.(error);
        queue = [];
        fail(error);
      })
      .finally(() => {
        running = null;
        if (queue.length > 0) start();
      });
  }

  return {
    enqueue: (job) => {
      if (failure !== null) return job.failed?.(failure);
      queue.push(job);
      if (running === null) start();
    },
    count: () => count,
    stop: async () => {
      while (running !== null) await running;
      return failure === null;
    },
  };
}

/** A write that takes longer than this has failed. */
const writeSecondsMax = 10;

/**
 * Rejects if `written` takes too long. A leader whose disk hangs could otherwise remain the leader, and never compact
 * its log. Counts timer events instead of time, because a suspended process would look like a hanging disk.
 */
export function withinTime<Result>(written: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    let seconds = 0;
    const watchdog = setInterval(() => {
      if (++seconds < writeSecondsMax) return;
      clearInterval(watchdog);
      reject(new Error(`commit timed out after ${seconds} s`));
    }, 1_000);
    written.then(resolve, reject).finally(() => clearInterval(watchdog));
  });
}
