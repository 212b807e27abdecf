package lockmgr;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import lockmgr.LockException.Code;
import lockmgr.internal.Cluster;
import lockmgr.internal.Leftovers;
import lockmgr.internal.RawCalls;
import lockmgr.internal.Timing;
import lockmgr.v1.Lock.CheckRequest;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.ReleaseTicketRequest;
import lockmgr.v1.Lock.VerifyRequest;
import lockmgr.v1.Lock.WatchRequest;
import lockmgr.v1.Types.Mode;

/** The side of a client that runs on the threads of the program. It gives all work to the loop. */
final class Client implements LockClient, RawCalls {
  private final Keeper keeper;
  private final Workers workers;
  private final Loop loop;
  private final AtomicBoolean hasWarned = new AtomicBoolean();
  private final Tasks tasks;

  /** Unless the keeper is started already, the first call starts it. */
  Client(Keeper keeper, Tasks tasks) {
    this.tasks = tasks;
    this.keeper = keeper;
    workers = keeper.workers;
    loop = keeper.loop;
  }

  static Client connect(Keeper keeper, Tasks tasks) {
    try {
      keeper.start();
      Futures.get(keeper.outages.connected);
      return new Client(keeper, tasks);
    } catch (InterruptedException interrupt) {
      giveUp(keeper);
      Thread.currentThread().interrupt();
      throw new LockException(Code.ABORTED, "interrupted while connecting", interrupt);
    } catch (RuntimeException | Error failure) {
      giveUp(keeper);
      throw failure;
    }
  }

  private static void giveUp(Keeper keeper) {
    keeper.loop.post(() -> keeper.stop(Errors.closed()));
    keeper.workers.awaitEnd();
  }

  @Override
  public String owner() {
    return keeper.settings.owner();
  }

  @Override
  public long leaseId() {
    var lease = keeper.leases.latest;
    return lease == null ? 0 : lease.id;
  }

  @Override
  public Entry acquire(LockRequest request) throws InterruptedException {
    var acquisition = assign(request, true);
    // A loss interrupts its block, and must still be the answer to a request that would enter.
    if (!acquisition.result.isCompletedExceptionally() && Thread.interrupted()) {
      acquisition.result.thenRun(acquisition::abandon);
      throw new InterruptedException("interrupted before waiting for " + request);
    }
    submit(acquisition);
    try {
      return hold(request, Futures.get(acquisition.result));
    } catch (InterruptedException interrupt) {
      Futures.await(acquisition.abandon());
      throw interrupt;
    } catch (Error failure) {
      acquisition.abandon();
      throw failure;
    }
  }

  @Override
  public HeldLock acquireUninterruptibly(LockRequest request) {
    var acquisition = start(request, true);
    try {
      return hold(request, Futures.join(acquisition.result));
    } catch (Error failure) {
      acquisition.abandon();
      throw failure;
    }
  }

  @Override
  public Optional<HeldLock> tryAcquire(LockRequest request) {
    var acquisition = start(asTry(request), true);
    try {
      return Futures.join(attempted(acquisition)).map(entry -> hold(request, entry));
    } catch (Error failure) {
      acquisition.abandon();
      throw failure;
    }
  }

  @Override
  public CompletableFuture<HeldLock> acquireAsync(LockRequest request) {
    var acquisition = start(request, false);
    return cancellable(acquisition::abandon, acquisition.result);
  }

  @Override
  public CompletableFuture<Optional<HeldLock>> tryAcquireAsync(LockRequest request) {
    var acquisition = start(asTry(request), false);
    return cancellable(
        acquisition::abandon, attempted(acquisition).thenApply(entry -> entry.map(it -> it)));
  }

  @Override
  public <T, E extends Exception> T callWithLock(LockRequest request, Call<T, E> call)
      throws E, InterruptedException {
    Checks.present("the function", call);
    var block = asBlock(request);
    boolean needsCheck = keeper.checksDatabaseWork && block.options.position == null;
    var entry = acquire(needsCheck ? DatabaseWork.checkBlock(this, block) : block);
    T result;
    Scope scope = null;
    try (var entered = Scope.enter(entry)) {
      scope = entered;
      entry.enterBlock();
      if (request.options.interruptsOnLoss) {
        entry.interruptOnLoss(scope);
      }
      result = ReturnedWork.requireNotLazy(request, scope.run(call));
    } catch (Throwable failure) {
      var lost = lostError(entry, leave(entry, request.waitsForRelease, null, failure), failure);
      if (lost == null) {
        throw failure;
      }
      if (failure instanceof InterruptedException && !scope.hasInterrupted()) {
        Thread.currentThread().interrupt();
      }
      throw lost;
    }
    var lost = lostError(entry, leave(entry, request.waitsForRelease, result, null), null);
    if (lost != null) {
      throw lost;
    }
    return result;
  }

  @Override
  public <T> CompletableFuture<T> withLockAsync(
      LockRequest request, Function<? super HeldLock, ? extends CompletionStage<T>> function) {
    Checks.present("the function", function);
    var acquisition = start(asBlock(request), false);
    var future = new CompletableFuture<T>();
    // Either the function gets the grant, or the end of the future undoes it.
    var isDecided = new AtomicBoolean();
    future.whenComplete((value, failure) -> {
      if (!isDecided.getAndSet(true)) {
        acquisition.abandon();
      }
    });
    acquisition.result.whenCompleteAsync(
        (entry, failure) -> {
          if (failure != null) {
            future.completeExceptionally(Futures.unwrap(failure));
          } else if (!isDecided.getAndSet(true)) {
            apply(function, entry)
                .thenApply(value -> ReturnedWork.requireNotLazy(request, value))
                .whenComplete((value, thrown) ->
                    releaseAndComplete(entry, request.waitsForRelease, future, value, thrown));
          }
        },
        callbacks());
    return future;
  }

  @Override
  public String acquireDetached(LockRequest request, Duration span) throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException("interrupted before waiting for " + request);
    }
    var detachment = startDetached(request, span, true);
    try {
      return Futures.get(detachment.ticket);
    } catch (InterruptedException interrupt) {
      Futures.await(detachment.abandon());
      throw interrupt;
    } catch (Error failure) {
      detachment.abandon();
      throw failure;
    }
  }

  @Override
  public CompletableFuture<String> acquireDetachedAsync(LockRequest request, Duration span) {
    var detachment = startDetached(request, span, false);
    return cancellable(detachment::abandon, detachment.ticket);
  }

  @Override
  public void releaseTicket(String ticket) {
    Futures.join(startTicketRelease(ticket));
  }

  @Override
  public CompletableFuture<Void> releaseTicketAsync(String ticket) {
    return cancellable(() -> {}, startTicketRelease(ticket).thenRun(() -> {}));
  }

  @Override
  public void runAsLeader(LockRequest request, LeaderWork work) throws InterruptedException {
    var campaign = asCampaign(request);
    requireAwaitedRelease(campaign);
    var workLoop = new WorkLoop(keeper);
    workLoop.run(() -> new Candidate(this, workLoop, campaign, work).run());
  }

  @Override
  public void sharePartitions(String group, int count, PartitionWork work)
      throws InterruptedException {
    var workLoop = new WorkLoop(keeper);
    workLoop.run(() -> new PartitionWorker(this, workLoop, group, count, work).run());
  }

  @Override
  public Leadership campaign(LockRequest request) throws InterruptedException {
    return acquire(asCampaign(request));
  }

  @Override
  public CompletableFuture<Leadership> campaignAsync(LockRequest request) {
    var acquisition = start(asCampaign(request), false);
    return cancellable(acquisition::abandon, acquisition.result);
  }

  @Override
  public Watch<Optional<Leader>> observe(String election) throws InterruptedException {
    var subscription = subscribe(WatchFilter.lock(election), true);
    try {
      // After the start of the watch, so that it has or gets an event of this holder.
      var holders =
          Views.lock(Futures.get(startCheck(election)).message().getChecked().getLock()).holders();
      return new WatchReader<>(
          subscription,
          new Leaders(holders.stream().mapToLong(LockInfo.Holder::token).max().orElse(0)));
    } catch (InterruptedException | LockException failure) {
      subscription.close();
      throw failure;
    }
  }

  @Override
  public Watch<LockEvent> watch(WatchFilter filter) throws InterruptedException {
    return new WatchReader<>(
        subscribe(Checks.present("the filter", filter), false), Subscription.Batch::events);
  }

  @Override
  public LockInfo check(String name) {
    return Views.lock(Futures.join(startCheck(name)).message().getChecked().getLock());
  }

  @Override
  public Verdict verify(String name, long token) {
    var verify =
        VerifyRequest.newBuilder()
            .setLock(Checks.name(name))
            .setToken(Checks.range("the token", token, 0, Checks.NUMBER_MAX));
    var query = new Query(keeper, ClientMessage.newBuilder().setVerify(verify));
    keeper.submit(() -> query.start(keeper.origins.ofToken(token, keeper.leases.cluster)));
    try {
      var verified = Futures.join(query.result).message().getVerified();
      return new Verdict(
          verified.getCurrent()
              ? Optional.of(Views.holder(verified.getHolder()))
              : Optional.empty());
    } catch (LockException error) {
      if (Errors.isOtherCluster(error)) {
        return new Verdict(Optional.empty());
      }
      throw error;
    }
  }

  @Override
  public void close() {
    var thread = Thread.currentThread();
    var blocks = Scope.blocks();
    var early = new CompletableFuture<Void>();
    if (!keeper.closed.isDone()) {
      loop.post(() -> keeper.close(thread, blocks, early));
    }
    Futures.await(CompletableFuture.anyOf(early, keeper.closed));
    if (early.isDone()) {
      keeper.closed.thenRunAsync(this::finishClosing, workers::callBack);
    } else {
      finishClosing();
      workers.awaitEnd();
    }
  }

  /** Returns only after the warnings, because the process may end directly afterwards. */
  private void finishClosing() {
    var leftovers = Futures.await(keeper.closed);
    synchronized (hasWarned) {
      if (hasWarned.getAndSet(true)) {
        return;
      }
      if (keeper.timeoutWarning != null) {
        Leftovers.warn(Workers.LOGGER, keeper.timeoutWarning);
      }
      leftovers.forEach((name, rest) ->
          Leftovers.warn(Workers.LOGGER, name, rest, "its release was not confirmed"));
      keeper.observations.flush();
    }
  }

  private Optional<LossReason> leave(Entry entry, boolean waits, Object value, Throwable failure) {
    var loss = Futures.await(entry.endBlock(waits, value, failure));
    if (keeper.isLastBlock(entry.grant)) {
      finishClosing();
    }
    return loss;
  }

  @Override
  public Duration requestTimeout() {
    return Duration.ofMillis(keeper.settings.requestTimeoutMs());
  }

  @Override
  public Duration ttl() {
    return Duration.ofMillis(keeper.settings.ttlMs());
  }

  @Override
  public long nanoTime() {
    return Clock.now() * 1_000_000;
  }

  @Override
  public CompletableFuture<Response> call(
      ClientMessage message, Cluster cluster, Duration timeout, Runnable onQueued) {
    var query = new Query(keeper, message.toBuilder());
    if (onQueued != null) {
      query.call.onProgress = queued -> workers.callBack(onQueued);
    }
    long timeoutMs = Futures.nanos(timeout) / 1_000_000;
    keeper.submit(() -> query.start(cluster, timeoutMs));
    return query.result.whenCompleteAsync((response, failure) -> {}, callbacks());
  }

  @Override
  public Timing time(LockRequest request) {
    return keeper.observations.time(request);
  }

  @Override
  public Watch<LockEvent> startWatch(WatchRequest request) {
    var subscription = new Subscription(keeper, request, false);
    keeper.submit(subscription::start);
    return new WatchReader<>(subscription, Subscription.Batch::events);
  }

  List<Entry> enterable(LockRequest request) {
    return tasks.enterable(keeper, request);
  }

  void checkDatabaseWork() {
    keeper.checksDatabaseWork = true;
  }

  private Entry hold(LockRequest request, Entry entry) {
    entry.guardCommit();
    return tasks.hold(request, entry);
  }

  Acquisition start(LockRequest request, boolean blocks) {
    return submit(assign(request, blocks));
  }

  private Acquisition assign(LockRequest request, boolean blocks) {
    requireAwaitedRelease(request);
    if (request.recordsResult() && !request.isBlock) {
      throw Checks.invalid("recordResult needs a function: use withLock or withLockAsync");
    }
    if (request.options.isThreadBound && !blocks) {
      throw Checks.invalid("threadBound is only for blocking calls: a future has no thread");
    }
    return tasks.assign(keeper, request, blocks);
  }

  private Acquisition submit(Acquisition acquisition) {
    if (!acquisition.result.isDone()) {
      keeper.submit(acquisition::start);
    }
    return acquisition;
  }

  private Detachment startDetached(LockRequest request, Duration span, boolean blocks) {
    long ttlMs = Checks.span("the time of a detached lock", span, 1000, Integer.MAX_VALUE);
    var timing = time(Checks.present("the request", request));
    var acquisition = start(request.asDetached(), blocks);
    try {
      return new Detachment(keeper, acquisition, ttlMs, timing);
    } catch (Error failure) {
      acquisition.abandon();
      throw failure;
    }
  }

  private CompletableFuture<Response> startTicketRelease(String ticket) {
    var release =
        ReleaseTicketRequest.newBuilder()
            .setTicket(Checks.ticket(ticket))
            .setRequestId(Keeper.newId());
    var query = new Query(keeper, ClientMessage.newBuilder().setReleaseTicket(release));
    keeper.submit(() -> query.start(null));
    return query.result;
  }

  CompletableFuture<Response> startCheck(String name) {
    var check = CheckRequest.newBuilder().setLock(Checks.name(name));
    var query = new Query(keeper, ClientMessage.newBuilder().setCheck(check));
    keeper.submit(() -> query.start(null));
    return query.result;
  }

  private Subscription subscribe(WatchFilter filter, boolean outlastsGaps)
      throws InterruptedException {
    var subscription = new Subscription(keeper, filter.message, outlastsGaps);
    keeper.submit(subscription::start);
    try {
      Futures.get(subscription.begun);
      return subscription;
    } catch (InterruptedException interrupt) {
      subscription.close();
      throw interrupt;
    }
  }

  private Executor callbacks() {
    return Tracing.withContext(workers::callBack);
  }

  /**
   * Returns a future for the program. If it ends with anything but the result, the request is
   * undone.
   */
  private <T> CompletableFuture<T> cancellable(
      Runnable abandon, CompletableFuture<? extends T> result) {
    var future = new CompletableFuture<T>();
    var offered = new AtomicReference<T>();
    future.whenComplete((value, failure) -> {
      if (value == null || value != offered.get()) {
        abandon.run();
      }
    });
    result.whenCompleteAsync(
        (value, failure) -> {
          if (failure == null) {
            offered.set(value);
            future.complete(value);
          } else {
            future.completeExceptionally(Futures.unwrap(failure));
          }
        },
        callbacks());
    return future;
  }

  private static void requireAwaitedRelease(LockRequest request) {
    if (!Checks.present("the request", request).waitsForRelease) {
      throw Checks.invalid("waitForRelease(false) is only for withLock: use releaseAsync instead");
    }
  }

  private static LockRequest asBlock(LockRequest request) {
    return Checks.present("the request", request).asBlock();
  }

  private static LockRequest asTry(LockRequest request) {
    if (Checks.present("the request", request).message.getWaitMs() > 0
        || request.wait == LockRequest.Wait.FOREVER) {
      throw Checks.invalid(
          "tryAcquire does not wait: use acquire for a request with waitAtMost or waitForever");
    }
    return request.waitAtMost(Duration.ZERO);
  }

  private static LockRequest asCampaign(LockRequest request) {
    var demands = Checks.present("the request", request).message.getDemandsList();
    if (demands.size() != 1 || demands.get(0).getMode() != Mode.MODE_EXCLUSIVE) {
      throw Checks.invalid("an election is one exclusive lock");
    }
    if (request.options.ticket != null) {
      throw Checks.invalid("a campaign takes no ticket: use withLock or acquire");
    }
    return request.with(request.message.toBuilder().setElection(true));
  }

  private static CompletableFuture<Optional<Entry>> attempted(Acquisition acquisition) {
    return acquisition.result.handle((entry, failure) -> {
      if (failure == null) {
        return Optional.of(entry);
      }
      var error = Futures.unwrap(failure);
      if (error.code() == Code.LOCKED || error.code() == Code.LOCK_DELAYED) {
        return Optional.empty();
      }
      throw error;
    });
  }

  private static <T> CompletionStage<T> apply(
      Function<? super HeldLock, ? extends CompletionStage<T>> function, Entry entry) {
    try (var scope = Scope.enter(entry)) {
      entry.enterBlock();
      return Checks.present("the stage of the function", scope.run(function::apply));
    } catch (Throwable failure) {
      return CompletableFuture.failedFuture(failure);
    }
  }

  private <T> void releaseAndComplete(
      Entry entry, boolean waits, CompletableFuture<T> future, T value, Throwable thrown) {
    var failure = Futures.causeOf(thrown);
    entry
        .endBlock(waits, value, failure)
        .thenAcceptAsync(
            loss -> {
              if (keeper.isLastBlock(entry.grant)) {
                finishClosing();
              }
              var lost = lostError(entry, loss, failure);
              if (lost == null && failure == null) {
                future.complete(value);
              } else {
                future.completeExceptionally(lost == null ? failure : lost);
              }
            },
            callbacks());
  }

  /**
   * Returns what takes the place of the outcome of a function, or null. Its failure, which may be
   * null, is probably a consequence of the loss. An {@link Error} is never hidden.
   */
  private static LockException lostError(
      Entry entry, Optional<LossReason> loss, Throwable failure) {
    if (loss.isEmpty()) {
      return null;
    }
    var lost = entry.grant.lostError(loss.get());
    if (failure instanceof Error) {
      failure.addSuppressed(lost);
      return null;
    }
    if (failure != null) {
      lost.addSuppressed(failure);
    }
    return lost;
  }
}
