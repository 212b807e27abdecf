package lockmgr;

/** A task that can be queued while the heap is full, because it is its own link in the queue. */
class Job {
  final Runnable task;
  private Job next;
  private boolean isQueued;

  Job(Runnable task) {
    this.task = task;
  }

  /** Jobs in their order. Its owner guards it. A job is in one queue at a time, and only once. */
  static final class Queue {
    private Job first;
    private Job last;
    int size;

    void add(Job job) {
      if (job.isQueued) {
        return;
      }
      job.isQueued = true;
      if (size++ == 0) {
        first = job;
      } else {
        last.next = job;
      }
      last = job;
    }

    /** The queue must not be empty. */
    Job take() {
      var job = first;
      first = job.next;
      last = --size == 0 ? null : last;
      job.next = null;
      job.isQueued = false;
      return job;
    }
  }
}
