import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.LockRequest;

/** Runs a job once per period, until it succeeds. Start it on every host. */
public final class Job {
  private Job() {}

  /** The argument is the hold in seconds. */
  public static void main(String[] args) throws IOException, InterruptedException {
    var hold = args.length > 0 ? Duration.ofSeconds(Long.parseLong(args[0])) : Duration.ofHours(12);
    var endpoints = System.getenv().getOrDefault("LOCKMGR_ENDPOINTS", "localhost:9090");
    try (var client = LockClient.connect(endpoints)) {
      oncePerPeriod(client, "billing", hold, Job::bill);
    }
  }

  private static <E extends Exception> void oncePerPeriod(
      LockClient client, String name, Duration hold, LockClient.Action<E> job)
      throws E, InterruptedException {
    // A hold that is rejected only after the work would let every host run the job.
    if (hold.compareTo(Duration.ofSeconds(1)) < 0 || hold.compareTo(Duration.ofHours(24)) > 0) {
      throw new IllegalArgumentException("the hold must be from 1 second to 24 hours, not " + hold);
    }
    var turn = LockRequest.of(name + "/turn").waitAtMost(Duration.ofHours(6));
    // Unlike a request for a lock, a campaign raises no alert while it waits.
    try (var leadership = client.campaign(turn)) {
      var done = client.check(name + "/done");
      if (!done.holders().isEmpty() || !done.delays().isEmpty()) {
        System.out.println("skipped");
        return;
      }
      // Closing the client would release a bare leadership immediately. It waits for this block.
      client.withLock(turn.within(leadership), job);
      // The minimum hold outlasts this block, and makes the other hosts skip the job.
      var marker = LockRequest.of(name + "/done").holdAtLeast(hold).recordResult(true);
      client.withLock(marker, lock -> {});
      System.out.println("done");
    }
  }

  /** Do the real work here. Send the token with its writes, and stop unless the lock is held. */
  private static void bill(HeldLock leadership) throws IOException {
    System.out.println("running");
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    if (!"ok".equals(input.readLine())) {
      throw new IOException("billing failed with token " + leadership.token());
    }
  }
}
