package lockmgr.junit;

import io.grpc.ManagedChannel;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.stub.AbstractStub;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.TimeUnit;
import lockmgr.v1.Cluster.GetClusterRequest;
import lockmgr.v1.ClusterServiceGrpc;
import lockmgr.v1.Lock.CancelRequest;
import lockmgr.v1.Lock.CheckRequest;
import lockmgr.v1.Lock.ForceReleaseRequest;
import lockmgr.v1.Lock.ListLocksRequest;
import lockmgr.v1.Lock.ListWaitersRequest;
import lockmgr.v1.LockServiceGrpc;
import lockmgr.v1.LockServiceGrpc.LockServiceBlockingStub;

/** Takes locks away. Its connection bypasses the relay, so it also works while that is cut. */
final class Operator implements AutoCloseable {
  /** With this reason, a node that was started with --dev also ends the lock-delays. */
  private static final String REASON = "taken away by a test";

  private static final long ATTEMPT_SECONDS = 30;

  private final ManagedChannel channel;

  Operator(InetSocketAddress node) {
    channel = NettyChannelBuilder.forAddress(node).usePlaintext().build();
  }

  void takeAway(String name) throws InterruptedException {
    var tokens = force(name);
    if (tokens.isEmpty()) {
      throw new IllegalStateException("cannot take away lock \"" + name + "\": it is not held");
    }
    awaitDelays(name, Collections.max(tokens));
  }

  /** The node ends the lock-delays a moment after the forced release. */
  private void awaitDelays(String name, long last) throws InterruptedException {
    long start = System.nanoTime();
    var request = CheckRequest.newBuilder().setLock(name).build();
    // A higher token is that of a waiter, which has had the lock in the meantime.
    while (locks().check(request).getLock().getDelaysList().stream()
        .anyMatch(delay -> delay.getToken() <= last)) {
      pause(start, "lock \"" + name + "\" still has a lock-delay, which only a --dev node ends");
    }
  }

  boolean isDev() {
    var cluster = limited(ClusterServiceGrpc.newBlockingStub(channel));
    return cluster.getCluster(GetClusterRequest.getDefaultInstance()).getNode().getDev();
  }

  /** Leases stay, so clients keep working. */
  void clear() throws InterruptedException {
    for (long start = System.nanoTime(); ; ) {
      var left = locks().listLocks(ListLocksRequest.getDefaultInstance()).getLocksList();
      if (left.isEmpty()) {
        return;
      }
      for (var lock : left) {
        // Waiters go first, or they would get the lock.
        if (lock.getQueueLength() > 0) {
          cancelWaiters(lock.getName());
        } else {
          force(lock.getName());
        }
      }
      pause(start, "cannot reset: some code still acquires lock \"" + left.get(0).getName() + '"');
    }
  }

  /** Frees each lock once. Unlike {@link #clear}, it tolerates code that acquires it again. */
  void sweep() throws InterruptedException {
    var request = ListLocksRequest.newBuilder();
    do {
      var page = locks().listLocks(request.build());
      for (var lock : page.getLocksList()) {
        for (long left = lock.getQueueLength(); left > 0; ) {
          int cancelled = cancelWaiters(lock.getName());
          left = cancelled == 0 ? 0 : left - cancelled;
        }
        var tokens = new ArrayList<>(force(lock.getName()));
        lock.getHoldersList().forEach(holder -> tokens.add(holder.getToken()));
        lock.getDelaysList().forEach(delay -> tokens.add(delay.getToken()));
        awaitDelays(lock.getName(), tokens.stream().reduce(0L, Math::max));
      }
      request.setPageToken(page.getNextPageToken());
    } while (!request.getPageToken().isEmpty());
  }

  @Override
  public void close() {
    channel.shutdownNow();
  }

  /** Cancels one page of waiters, and returns their number. */
  private int cancelWaiters(String name) {
    var queue = locks().listWaiters(ListWaitersRequest.newBuilder().setLock(name).build());
    for (var waiter : queue.getWaitersList()) {
      var request = CancelRequest.newBuilder().setRequestId(waiter.getRequest()).setListed(true);
      locks().cancel(request.build());
    }
    return queue.getWaitersCount();
  }

  private List<Long> force(String name) {
    var request = ForceReleaseRequest.newBuilder().setLock(name).setReason(REASON);
    return locks().forceRelease(request.build()).getTokensList();
  }

  private LockServiceBlockingStub locks() {
    return limited(LockServiceGrpc.newBlockingStub(channel));
  }

  private static <S extends AbstractStub<S>> S limited(S stub) {
    return stub.withDeadlineAfter(Node.PATIENCE.toSeconds(), TimeUnit.SECONDS);
  }

  private static void pause(long start, String problem) throws InterruptedException {
    if (System.nanoTime() - start > TimeUnit.SECONDS.toNanos(ATTEMPT_SECONDS)) {
      throw new IllegalStateException(problem + " (after " + ATTEMPT_SECONDS + " s)");
    }
    Thread.sleep(10);
  }
}
