import java.util.ArrayList;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import lockmgr.LockClient;
import org.redisson.Redisson;
import org.redisson.config.Config;

/**
 * Acquires and releases locks through a Java library. ../program.ts describes arguments, input and
 * output.
 */
final class Pairs {
  private Pairs() {}

  private interface Pair {
    void run(String name) throws InterruptedException;
  }

  public static void main(String[] args) throws Exception {
    String address = args[1];
    int tasks = Integer.parseInt(args[2]);
    if (args[0].equals("lockmgr")) {
      try (var client = LockClient.connect(address)) {
        serve(tasks, name -> client.acquire(name).close());
      }
      return;
    }
    var config = new Config();
    config.useSingleServer().setAddress("redis://" + address);
    var client = Redisson.create(config);
    try {
      serve(
          tasks,
          name -> {
            var lock = client.getLock(name);
            lock.lock();
            lock.unlock();
          });
    } finally {
      client.shutdown();
    }
  }

  private static void serve(int tasks, Pair pair) throws Exception {
    var threads = Executors.newFixedThreadPool(tasks);
    try (var input = new Scanner(System.in)) {
      while (input.hasNext()) {
        long deadline = input.nextLong() * 1_000_000 + System.nanoTime();
        var loops = new ArrayList<Callable<Long>>();
        for (int task = 0; task < tasks; task++) {
          String name = "own-" + task;
          loops.add(() -> repeat(pair, name, deadline));
        }
        long pairs = 0;
        for (var loop : threads.invokeAll(loops)) {
          pairs += loop.get();
        }
        System.out.println(pairs);
      }
    } finally {
      threads.shutdown();
    }
  }

  private static long repeat(Pair pair, String name, long deadline) throws InterruptedException {
    long pairs = 0;
    do {
      pair.run(name);
      pairs++;
    } while (System.nanoTime() - deadline < 0);
    return pairs;
  }
}
