package lockmgr.driver;

import static lockmgr.driver.Responses.object;

import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import lockmgr.HeldLock;
import lockmgr.LockClient;
import lockmgr.StopSignal;

/** The work of a lead or share command. It follows a Behaviour of driver.ts, and notes its runs. */
final class Work implements LockClient.PartitionWork {
  private static final Duration STEP = Duration.ofMillis(20);

  private record Run(int partition, long token, StopSignal stop, AtomicBoolean hasEnded) {
    JsonObject response() {
      var response = object("partition", partition, "token", token);
      response.addProperty("hasEnded", hasEnded.get());
      response.addProperty("mustStop", stop.isRequested());
      return response;
    }
  }

  private final Queue<Run> runs = new ConcurrentLinkedQueue<>();
  private final Consumer<HeldLock> onRun;
  private volatile Command behaviour;

  Work(Command behaviour, Consumer<HeldLock> onRun) {
    this.behaviour = behaviour;
    this.onRun = onRun;
  }

  void behave(Command next) {
    behaviour = next;
  }

  List<JsonObject> runs() {
    return runs.stream().map(Run::response).toList();
  }

  @Override
  public void run(int partition, HeldLock lock, StopSignal stop)
      throws IOException, InterruptedException {
    var run = new Run(partition, lock.token(), stop, new AtomicBoolean());
    onRun.accept(lock);
    runs.add(run);
    try {
      while (!stop.isRequested()) {
        if (fails(partition)) {
          throw new IOException("broken work");
        }
        if (behaviour.flag("returns")) {
          return;
        }
        stop.await(STEP);
      }
      while (behaviour.flag("lingers")) {
        Thread.sleep(STEP);
      }
    } finally {
      run.hasEnded().set(true);
    }
  }

  private boolean fails(int partition) {
    return behaviour
        .field("fails")
        .filter(all -> all.getAsJsonArray().contains(new JsonPrimitive(partition)))
        .isPresent();
  }
}
