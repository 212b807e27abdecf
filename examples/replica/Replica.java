import java.time.Duration;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.StopSignal;

/** A replica that works only while it leads. */
public final class Replica {
  private Replica() {}

  /** The argument is the address of this replica. */
  public static void main(String[] args) throws InterruptedException {
    var endpoints = System.getenv().getOrDefault("LOCKMGR_ENDPOINTS", "localhost:9090");
    try (var client = LockClient.connect(endpoints)) {
      Runtime.getRuntime().addShutdownHook(new Thread(client::close));
      client.runAsLeader("scheduler", args[0], Replica::lead);
    }
  }

  private static void lead(HeldLock lock, StopSignal stop) throws InterruptedException {
    System.out.println("leads with token " + lock.token());
    while (!stop.isRequested()) {
      // Do one short step of the leader's work here, and send the token with its writes.
      stop.await(Duration.ofMillis(200));
    }
    System.out.println("has stopped leading");
  }
}
