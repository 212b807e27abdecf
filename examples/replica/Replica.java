import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import lockmgr.LockClient;
import lockmgr.LockException;

/**
 * A replica that works only while it leads. It resigns if {@code lockmgr yield} asks for that, and
 * campaigns again then and after a loss.
 */
public final class Replica {
  private Replica() {}

  /** The argument is the address of this replica. */
  public static void main(String[] args) {
    var main = Thread.currentThread();
    var closed = new CompletableFuture<Void>();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(main, closed)));
    var endpoints = System.getenv().getOrDefault("LOCKMGR_ENDPOINTS", "localhost:9090");
    try (var client = LockClient.connect(endpoints)) {
      while (true) {
        lead(client, args[0]);
      }
    } catch (InterruptedException stopped) {
      // The ends of the blocks have resigned and closed the client.
    } finally {
      closed.complete(null);
    }
  }

  private static void lead(LockClient client, String address) throws InterruptedException {
    try (var leadership = client.campaign("scheduler", address)) {
      var isAskedToYield = new AtomicBoolean();
      leadership.onYield(asked -> isAskedToYield.set(true));
      System.out.println("leads with token " + leadership.token());
      try {
        while (leadership.isHeld() && !isAskedToYield.get()) {
          // Do one short step of the work here, and send leadership.token() with its writes.
          leadership.awaitEnd(Duration.ofMillis(200));
        }
      } finally {
        System.out.println("has stopped leading");
      }
    } catch (LockException error) {
      if (error.code() != LockException.Code.LOST) {
        throw error;
      }
    }
  }

  private static void stop(Thread main, CompletableFuture<Void> closed) {
    main.interrupt();
    closed.join();
  }
}
