package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

/**
 * A job holds "import" and then "ledger", and waits for its workers. Each test runs that job in a
 * JVM of its own, because the client reads its switches from the environment.
 */
class LaterLockTest extends NodeTestBase {
  /** Prints how the request of each worker ends. */
  private record Job(LockClient client, LockClient other, String prefix) {
    public static void main(String[] arguments) throws Exception {
      try (var client = patient(ENDPOINT).connect();
          var other = patient(ENDPOINT).connect()) {
        var job = new Job(client, other, arguments[0]);
        client.withLock(
            job.request("import"),
            first -> client.withLock(job.request("ledger"), later -> job.run(first, later)));
      }
    }

    private void run(HeldLock first, HeldLock later) throws Exception {
      System.out.println("cycle within the first lock: " + closeCycle("ledger", first));
      System.out.println("cycle within the innermost lock: " + closeCycle("ledger", later));
      System.out.println("cycle through the outer lock: " + closeCycle("import", later));
      System.out.println("the later lock: " + outcomeOf(request("ledger").within(first)));
      var log = request("log").within(first);
      var turn = client.acquireAsync(log).get();
      System.out.println("the lock of another worker: " + outcomeOf(log));
      turn.close();
      client.acquireAsync(log).get().close();
    }

    /** Another program holds "item" and waits for a lock of the job. A worker requests "item". */
    private String closeCycle(String wanted, HeldLock within) throws Exception {
      try (var item = other.acquire(request("item"))) {
        var crossing = other.acquireAsync(request(wanted).within(item));
        until(() -> other.check(prefix + wanted).queueLength() == 1);
        var outcome = outcomeOf(request("item").within(within));
        crossing.cancel(true);
        until(() -> other.check(prefix + wanted).queueLength() == 0);
        return outcome;
      }
    }

    private String outcomeOf(LockRequest request) throws Exception {
      var limited = request.waitAtMost(Duration.ofMillis(200));
      var worker =
          new FutureTask<>(
              () -> {
                try {
                  return client.callWithLock(limited, lock -> "granted");
                } catch (LockException error) {
                  return error.code().name();
                }
              });
      new Thread(worker).start();
      return worker.get();
    }

    private LockRequest request(String lock) {
      return LockRequest.of(prefix + lock);
    }
  }

  private List<String> runWith(String variable, String value) throws Exception {
    var java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    var path = System.getProperty("java.class.path");
    var builder = new ProcessBuilder(java, "-cp", path, Job.class.getName(), name + "/");
    builder.environment().put(variable, value);
    var process = builder.redirectErrorStream(true).start();
    try {
      var output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
      assertEquals(0, process.waitFor(), output);
      return output.lines().filter(line -> line.matches("(cycle|the) .*")).toList();
    } finally {
      process.destroyForcibly();
    }
  }

  @Test
  void byDefaultOnlyAWorkerWithinTheInnermostLockFindsTheCycle() throws Exception {
    assertEquals(
        List.of(
            "cycle within the first lock: WAIT_TIMEOUT",
            "cycle within the innermost lock: DEADLOCK",
            "cycle through the outer lock: DEADLOCK",
            "the later lock: WAIT_TIMEOUT",
            "the lock of another worker: WAIT_TIMEOUT"),
        runWith("LOCKMGR_JAVA_WITHIN_TASK", ""));
  }

  @Test
  void withinTaskFindsTheCycleAndWorkersStillTakeTurns() throws Exception {
    assertEquals(
        List.of(
            "cycle within the first lock: DEADLOCK",
            "cycle within the innermost lock: DEADLOCK",
            "cycle through the outer lock: DEADLOCK",
            "the later lock: DEADLOCK",
            "the lock of another worker: WAIT_TIMEOUT"),
        runWith("LOCKMGR_JAVA_WITHIN_TASK", "true"));
  }

  @Test
  void sharedTaskFindsTheCycleButRejectsTheSecondWorker() throws Exception {
    assertEquals(
        List.of(
            "cycle within the first lock: DEADLOCK",
            "cycle within the innermost lock: DEADLOCK",
            "cycle through the outer lock: DEADLOCK",
            "the later lock: DEADLOCK",
            "the lock of another worker: DEADLOCK"),
        runWith("LOCKMGR_SHARE_TASK", "true"));
  }
}
