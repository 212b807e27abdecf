import java.time.Duration;
import java.util.HashMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockEvent;
import lockmgr.LockException;
import lockmgr.LockException.Code;
import lockmgr.LockRequest;
import lockmgr.WatchFilter;

/**
 * A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md
 * describes. Copy {@code sharePartitions} and {@code Work} into your program.
 */
public final class Partitions {
  private Partitions() {}

  /** Must check its lock before each step, and return when the lock is lost or stop reaches 0. */
  interface Work {
    void run(int partition, HeldLock lock, CountDownLatch stop) throws Exception;
  }

  /** Runs the work in a virtual thread for each partition of the share, until the client closes. */
  static void sharePartitions(LockClient client, String group, int count, Work work)
      throws InterruptedException {
    if (count < 1) {
      throw new IllegalArgumentException(
          "the number of partitions must be an integer of at least 1, not " + count);
    }
    var membersLock = group + "/members";
    var partitions = new HashMap<String, Integer>();
    for (int partition = 0; partition < count; partition++) {
      partitions.put(group + "/partitions/" + partition, partition);
    }
    // The number of partitions that each member has, by its token.
    var members = new HashMap<Long, String>();
    var free = ConcurrentHashMap.<String>newKeySet();
    // Requested or held, and not told to stop.
    var kept = new ConcurrentHashMap<String, CountDownLatch>();
    // Also those that are stopping.
    var running = ConcurrentHashMap.<String>newKeySet();
    var threads = Executors.newVirtualThreadPerTaskExecutor();

    Consumer<LockEvent> note =
        event -> {
          switch (event.kind()) {
            case PRESENT, GRANTED -> {
              if (event.lock().equals(membersLock)) {
                members.put(event.token(), event.text());
              } else {
                free.remove(event.lock());
              }
            }
            case RELEASED, EXPIRED, REVOKED, FORCED, AVAILABLE, UNQUEUED -> {
              if (event.lock().equals(membersLock)) {
                members.remove(event.token());
              } else if (partitions.containsKey(event.lock())) {
                free.add(event.lock());
              }
            }
            default -> {}
          }
        };

    BiConsumer<String, CountDownLatch> own =
        (name, stop) -> {
          var hasBegun = new AtomicBoolean();
          try {
            try {
              // On a virtual thread, an interrupt would close the socket that the work is using.
              client.withLock(
                  LockRequest.of(name).waitAtMost(Duration.ZERO).interruptOnLoss(false),
                  lock -> {
                    hasBegun.set(true);
                    work.run(partitions.get(name), lock, stop);
                  });
            } catch (Exception error) {
              var code = error instanceof LockException failure ? failure.code() : null;
              if (!hasBegun.get() && (code == Code.LOCKED || code == Code.LOCK_DELAYED)) {
                return; // The watch reports when it is free.
              }
              if (code != Code.LOST && code != Code.CLOSED) {
                System.getLogger(group).log(System.Logger.Level.ERROR, name + " failed:", error);
              }
            }
            if (!hasBegun.get()) {
              free.add(name); // No event follows a failed request.
            }
            stop.await(1, TimeUnit.SECONDS); // Paces the retries.
          } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
          } finally {
            kept.remove(name);
            running.remove(name);
          }
        };

    LongConsumer balance =
        token -> {
          if (!members.containsKey(token)) {
            return; // The watch is behind.
          }
          var older = members.keySet().stream().filter(other -> other < token).toList();
          for (var other : older) {
            var theirs = members.get(other);
            if (!theirs.equals(String.valueOf(count))) {
              throw new IllegalStateException(
                  "the group " + group + " has " + theirs + " partitions, not " + count);
            }
          }
          int share = Math.ceilDiv(count - older.size(), members.size());
          for (var entry : kept.entrySet()) {
            if (kept.size() <= share) {
              break;
            }
            kept.remove(entry.getKey());
            entry.getValue().countDown();
          }
          for (var name : free) {
            if (kept.size() >= share) {
              break;
            }
            if (running.add(name)) {
              var stop = new CountDownLatch(1);
              free.remove(name);
              kept.put(name, stop);
              threads.execute(() -> own.accept(name, stop));
            }
          }
        };

    HeldLock member = null;
    try {
      while (true) {
        members.clear();
        free.addAll(partitions.keySet());
        try (var events = client.watch(WatchFilter.prefix(group + "/"))) {
          while (true) {
            long due = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(100);
            for (long left = due - System.nanoTime(); left > 0; left = due - System.nanoTime()) {
              var event = events.poll(Duration.ofNanos(left));
              if (event != null) {
                note.accept(event);
              }
            }
            if (member == null || !member.isHeld()) {
              if (member != null) {
                member.release();
              }
              var request = LockRequest.shared(membersLock).metadata(String.valueOf(count));
              member = client.acquire(request);
            }
            balance.accept(member.token());
          }
        } catch (LockException error) {
          if (error.code() == Code.CLOSED) {
            return;
          }
          if (error.code() != Code.REVISION_GONE) {
            throw error;
          }
        }
      }
    } finally {
      kept.values().forEach(CountDownLatch::countDown);
      if (member != null) {
        member.release();
      }
      threads.close();
    }
  }

  private static void consume(int partition, HeldLock lock, CountDownLatch stop)
      throws InterruptedException {
    System.out.println("partition " + partition + ": started with token " + lock.token());
    while (lock.isHeld() && stop.getCount() > 0) {
      // Do one short step of the real work here, and send the token with its writes.
      Thread.sleep(1_000);
    }
    System.out.println("partition " + partition + ": stopped with token " + lock.token());
  }

  /** The argument is the number of partitions. */
  public static void main(String[] args) throws InterruptedException {
    int count = args.length > 0 ? Integer.parseInt(args[0]) : 4;
    var endpoints = System.getenv().getOrDefault("LOCKMGR_ENDPOINTS", "localhost:9090");
    try (var client = LockClient.connect(endpoints)) {
      Runtime.getRuntime().addShutdownHook(new Thread(client::close));
      sharePartitions(client, "orders", count, Partitions::consume);
    }
  }
}
