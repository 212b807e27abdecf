import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.StopSignal;

/**
 * A worker that shares partitions with the others of its group, as docs/use/PARTITIONS.md
 * describes.
 */
public final class Partitions {
  private Partitions() {}

  /** The argument is the number of partitions. */
  public static void main(String[] args) throws InterruptedException {
    int count = args.length > 0 ? Integer.parseInt(args[0]) : 4;
    var endpoints = System.getenv().getOrDefault("LOCKMGR_ENDPOINTS", "localhost:9090");
    try (var client = LockClient.connect(endpoints)) {
      Runtime.getRuntime().addShutdownHook(new Thread(client::close));
      client.sharePartitions("orders", count, Partitions::consume);
    }
  }

  private static void consume(int partition, HeldLock lock, StopSignal stop)
      throws InterruptedException {
    System.out.println("partition " + partition + ": started with token " + lock.token());
    while (!stop.isRequested()) {
      // Do one short step of the real work here, and send the token with its writes.
      Thread.sleep(1_000);
    }
    System.out.println("partition " + partition + ": stopped with token " + lock.token());
  }
}
