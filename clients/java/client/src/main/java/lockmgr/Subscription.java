package lockmgr;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import lockmgr.Dialer.Outage;
import lockmgr.LockException.Code;
import lockmgr.internal.Cluster;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.WatchRequest;
import lockmgr.v1.Lock.WatchResponse;
import lockmgr.v1.Types.Event;

/**
 * The side of a watch that belongs to the loop. It buffers events until the program reads them. If
 * the buffer is full, it stops the watch on the service, and resumes when the buffer is empty.
 */
final class Subscription implements Waiters.Waiter {
  private static final int BUFFERED_MAX = 10_000;

  /**
   * The events of whole changes, or else the end of the watch.
   *
   * @param followsGap events before it are missing, and it begins with the current grants again
   */
  record Batch(List<LockEvent> events, boolean followsGap, LockException end) {}

  /** Completes with the revision at which the watch has become active. */
  final CompletableFuture<Long> begun = new CompletableFuture<>();

  /** The first batch has all grants that the watch begins with, and may be empty. */
  final BlockingQueue<Batch> batches = new LinkedBlockingQueue<>();

  private final Keeper keeper;
  private final String traceparent = Tracing.traceparent();
  private final AtomicInteger buffered = new AtomicInteger();

  /** Resumes after the last buffered event. */
  private WatchRequest request;

  private Cluster origin;

  /** Null while the buffer is full. */
  private Calls.Call call;

  /** Events that the next attempt would repeat, and the attempt that has brought them. */
  private final List<Event> unconfirmed = new ArrayList<>();

  /** Whether it starts afresh if its events are gone. */
  private final boolean outlastsGaps;

  /** After a fresh start, the revision that was reached before. A node may be behind it. */
  private long floor;

  private int attempt;
  private boolean isOver;

  /** Runs on the thread of the caller, which has the trace context. */
  Subscription(Keeper keeper, WatchRequest request, boolean outlastsGaps) {
    this.keeper = keeper;
    this.outlastsGaps = outlastsGaps;
    this.request = request;
  }

  void start() {
    if (isOver) {
      return;
    }
    var refusal = keeper.waiters.add(this);
    if (refusal != null) {
      end(refusal);
      return;
    }
    origin = keeper.origins.ofWatch(request, keeper.leases.cluster);
    resume();
  }

  /** Runs on the thread that reads. */
  void onRead(Batch batch) {
    if (buffered.addAndGet(-batch.events().size()) == 0) {
      keeper.loop.post(this::resume);
    }
  }

  /** Runs on any thread. */
  void close() {
    keeper.loop.post(() -> end(new LockException(Code.CLOSED, "the watch is closed")));
  }

  @Override
  public void onSession() {}

  @Override
  public void onOutage(Outage outage) {
    if (keeper.outages.isRejected()) {
      end(outage.error());
    }
  }

  @Override
  public void onClose() {
    end(keeper.whyClosed);
  }

  private void resume() {
    if (call == null && !isOver && buffered.get() == 0) {
      attempt = 0;
      var next = new Calls.Call(message(request), origin, (response, error) -> onFailure(error));
      next.onProgress = progress -> onPage(progress.getEvents());
      next.staysBehind = true;
      keeper.calls.start(next);
      call = next;
    }
  }

  private ClientMessage message(WatchRequest watch) {
    return Calls.traced(ClientMessage.newBuilder().setWatch(watch), traceparent);
  }

  private void onPage(WatchResponse page) {
    if (attempt != call.attempts) {
      attempt = call.attempts;
      unconfirmed.clear();
    }
    unconfirmed.addAll(page.getEventsList());
    if (page.getRevision() < Math.max(floor, 1)) {
      return;
    }
    long after = request.getAfterRevision();
    long upTo = Math.max(after, page.getRevision());
    var events =
        Views.events(
            unconfirmed.stream().filter(event -> event.getRevision() <= upTo).toList(),
            after,
            upTo);
    unconfirmed.removeIf(event -> event.getRevision() <= upTo);

    origin = keeper.leases.cluster;
    keeper.origins.revisions.put(upTo, origin);
    for (var event : events) {
      keeper.origins.noteReport(event.token(), event.leaseId(), origin);
      keeper.origins.revisions.put(event.revision(), origin);
    }
    // If memory runs out, the next attempt neither skips nor repeats an event.
    var rest = request.toBuilder().setAfterRevision(upTo).build();
    var resumption = message(rest);
    if (!events.isEmpty() || after == 0 || !begun.isDone()) {
      batches.add(new Batch(events, after == 0 && floor > 0, null));
    }
    request = rest;
    call.message = resumption;
    call.cluster = origin;
    if (buffered.addAndGet(events.size()) > BUFFERED_MAX) {
      keeper.calls.drop(call);
      call = null;
    }
    begun.complete(upTo);
  }

  private void onFailure(LockException error) {
    if (error == null) {
      end(new LockException(Code.INTERNAL, "the service sent an unknown response"));
    } else if (outlastsGaps && error.code() == Code.REVISION_GONE) {
      floor = Math.max(floor, request.getAfterRevision());
      request = request.toBuilder().clearAfterRevision().build();
      call = null;
      resume();
    } else {
      end(
          Errors.isOtherCluster(error)
              ? new LockException(Code.REVISION_GONE, error.getMessage())
              : error);
    }
  }

  private void end(LockException why) {
    if (isOver) {
      return;
    }
    keeper.waiters.remove(this);
    if (call != null) {
      keeper.calls.drop(call);
    }
    begun.completeExceptionally(why);
    batches.add(new Batch(List.of(), false, why));
    isOver = true;
  }
}
