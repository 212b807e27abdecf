package lockmgr.driver;

import static lockmgr.driver.Responses.object;

import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.Stream;
import lockmgr.HeldLock;
import lockmgr.Leadership;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockRequest;
import lockmgr.LossReason;
import lockmgr.Observation;
import lockmgr.Watch;
import lockmgr.YieldAsked;

/** The driver for the shared scenarios. test/interop/clients/driver.ts describes the commands. */
public final class Driver {
  private static final Runnable LEAVE = () -> {};
  private static final Runnable THROW =
      () -> {
        throw new JobFailed();
      };

  private final PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
  private final Map<Long, Thread> threads = new ConcurrentHashMap<>();
  private final Map<Long, HeldLock> locks = new ConcurrentHashMap<>();
  private final Map<Long, Block> blocks = new ConcurrentHashMap<>();
  private final Map<Long, Work> works = new ConcurrentHashMap<>();
  private final Map<Long, Reader> readers = new ConcurrentHashMap<>();
  private final Map<Long, BlockingQueue<Runnable>> sequels = new ConcurrentHashMap<>();
  private final BlockingQueue<JsonObject> observed = new LinkedBlockingQueue<>();
  private final Logger log = Logger.getLogger("lockmgr");
  private final AtomicInteger disconnections = new AtomicInteger();
  private final BlockingQueue<String> warnings = new LinkedBlockingQueue<>();
  private volatile LockClient client;

  /** A block runs its steps until {@link #LEAVE}. Its result is the response to unlock. */
  private record Block(BlockingQueue<Runnable> steps, CompletableFuture<JsonObject> result) {}

  private record Reader(Watch<?> watch, Supplier<JsonObject> next) {}

  private static final class JobFailed extends RuntimeException {
    private static final long serialVersionUID = 1;

    JobFailed() {
      super("secret");
    }
  }

  private Driver() {
    // The client reports a disconnection only in its log.
    log.setFilter(line -> {
      if (line.getMessage().startsWith("lockmgr: disconnected")) {
        disconnections.incrementAndGet();
      }
      if (line.getLevel().intValue() >= Level.WARNING.intValue()) {
        warnings.add(line.getMessage());
      }
      return true;
    });
  }

  /** Runs each line of the input on a thread of its own. */
  public static void main(String[] args) throws IOException {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    var driver = new Driver();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (var line = input.readLine(); line != null; line = input.readLine()) {
      driver.start(new Command(JsonParser.parseString(line).getAsJsonObject()));
    }
    System.exit(0);
  }

  private void start(Command command) {
    // Before its thread starts, because behave and runs may be the next line.
    if (Set.of("lead", "share").contains(command.text("op"))) {
      long id = command.number("id");
      works.put(id, new Work(command, lock -> locks.put(id, lock)));
    }
    var inside = command.field("inside").filter(id -> !command.text("op").equals("close"));
    var steps =
        inside
            .map(id -> blocks.get(id.getAsLong()).steps())
            .or(() -> command.field("after").map(id -> sequels.get(id.getAsLong())));
    if (steps.isEmpty()) {
      startThread(command);
    } else if (command.flag("isWorker")) {
      steps.get().add(() -> startThread(command));
    } else {
      steps
          .get()
          .add(() -> {
            threads.put(command.number("id"), Thread.currentThread());
            run(command);
          });
    }
  }

  private void startThread(Command command) {
    long id = command.number("id");
    var sequel = new LinkedBlockingQueue<Runnable>();
    sequels.put(id, sequel);
    var thread =
        new Thread(() -> {
          run(command);
          if (command.flag("isPlain")) {
            try {
              sequel.take().run();
            } catch (InterruptedException lateCancel) {
              // No request follows one that was cancelled.
            }
          }
        });
    threads.put(id, thread);
    thread.start();
  }

  private void run(Command command) {
    JsonObject response;
    try (var trace = command.enterTrace()) {
      response = execute(command);
    } catch (LockException e) {
      response = Responses.failure(e);
    } catch (JobFailed e) {
      response = object();
    } catch (InterruptedException e) {
      boolean isLoop = works.containsKey(command.number("id"));
      response = isLoop ? object() : object("error", "ABORTED", "message", "interrupted");
    }
    long id = command.number("id");
    var block = blocks.get(id);
    if (block == null) {
      respond(id, response);
    } else {
      block.result().complete(response);
    }
    threads.remove(id);
  }

  private void respond(long id, JsonObject response) {
    var line = response.deepCopy();
    line.addProperty("id", id);
    output.println(line);
  }

  private JsonObject execute(Command command) throws InterruptedException {
    long id = command.number("id");
    switch (command.text("op")) {
      case "connect" -> {
        var settings = command.settings();
        if (command.flag("hasObserver")) {
          settings.observer(observerOf(command));
        }
        client = command.flag("isLazy") ? settings.create() : settings.connect();
      }
      case "observed" -> {
        var events = new ArrayList<JsonObject>();
        while (events.size() < command.number("count")) {
          events.add(observed.take());
        }
        observed.drainTo(events);
        return object("observed", events);
      }
      case "lock" -> {
        if (command.flag("isPlain")) {
          locks.put(id, client.acquire(within(command, command.locks())));
          return object("token", locks.get(id).token());
        }
        enter(command);
      }
      case "detach" -> {
        var span = Duration.ofMillis(command.number("forMs"));
        return object("ticket", client.acquireDetached(within(command, command.locks()), span));
      }
      case "releaseTicket" -> client.releaseTicket(command.text("ticket"));
      case "unlock" -> {
        var block = blocks.get(command.number("lock"));
        if (block == null) {
          lockOf(command).close();
          return object();
        }
        block.steps().add(command.flag("throws") ? THROW : LEAVE);
        return block.result().join();
      }
      case "cancel" ->
          command
              .field("lock")
              .map(lock -> threads.get(lock.getAsLong()))
              .ifPresent(Thread::interrupt);
      case "state" -> {
        return object("held", lockOf(command).isHeld());
      }
      case "disconnections" -> {
        return object("disconnections", disconnections.get());
      }
      case "warnings" -> {
        var logged = new ArrayList<String>();
        warnings.drainTo(logged);
        return object("warnings", logged);
      }
      case "lost" -> {
        var loss = new CompletableFuture<LossReason>();
        lockOf(command).onLost(loss::complete);
        var response = object("reason", loss.join());
        if (command.flag("withMessage")) {
          try {
            lockOf(command).throwIfLost();
          } catch (LockException lost) {
            response.addProperty("message", lost.getMessage());
          }
        }
        return response;
      }
      case "atRisk" -> {
        var risk = new CompletableFuture<JsonObject>();
        lockOf(command).onAtRisk(() -> risk.complete(object()));
        return risk.join();
      }
      case "asked" -> {
        var request = new CompletableFuture<YieldAsked>();
        lockOf(command).onYield(request::complete);
        var asked = request.join();
        return object(
            "yielding",
            object(
                "lock",
                asked.lock(),
                "reason",
                asked.reason(),
                "graceMs",
                asked.grace().toMillis()));
      }
      case "campaign" -> {
        locks.put(id, client.campaign(within(command, command.candidacy())));
        runWorkers(command);
        return object("token", locks.get(id).token());
      }
      case "lead" ->
          client.runAsLeader(command.candidacy(), (lock, stop) -> works.get(id).run(0, lock, stop));
      case "share" ->
          client.sharePartitions(
              command.text("group"), (int) command.number("count"), works.get(id));
      case "behave" -> works.get(command.number("lock")).behave(command);
      case "runs" -> {
        return object("runs", works.get(command.number("lock")).runs());
      }
      case "proclaim" -> lockOf(command).proclaim(command.text("value"));
      case "resign" -> ((Leadership) lockOf(command)).resign();
      case "watch" -> addReader(id, client.watch(command.filter()), Responses::event);
      case "observe" -> addReader(id, client.observe(command.text("name")), Responses::leader);
      case "next" -> {
        return readers.get(command.number("watch")).next().get();
      }
      case "stop" -> readers.get(command.number("watch")).watch().close();
      case "check" -> {
        return Responses.lock(client.check(command.text("name")));
      }
      case "verify" -> {
        return Responses.verdict(client.verify(command.text("name"), command.number("token")));
      }
      case "block" -> Thread.sleep(command.number("ms"));
      case "close" -> {
        if (command.field("inside").isPresent()) {
          CompletableFuture.runAsync(
                  client::close, blocks.get(command.number("inside")).steps()::add)
              .join();
        } else {
          client.close();
        }
      }
      default -> throw new IllegalArgumentException("unknown command " + command);
    }
    return object();
  }

  private Consumer<Observation> observerOf(Command command) {
    var firstCallMs =
        new AtomicLong(command.field("observerMs").map(it -> it.getAsLong()).orElse(0L));
    return event -> {
      observed.add(Responses.observation(event));
      try {
        Thread.sleep(firstCallMs.getAndSet(0));
      } catch (InterruptedException unexpected) {
        throw new IllegalStateException(unexpected);
      }
      if (command.flag("observerThrows")) {
        explode(event);
      }
    };
  }

  private HeldLock lockOf(Command command) {
    return locks.get(command.number("lock"));
  }

  private LockRequest within(Command command, LockRequest request) {
    return command
        .field("within")
        .map(id -> request.within(locks.get(id.getAsLong())))
        .orElse(request);
  }

  private void enter(Command command) throws InterruptedException {
    long id = command.number("id");
    client.withLock(
        within(command, command.locks()),
        outer -> {
          if (command.field("hasBrokenCallbacks").isPresent()) {
            outer.onLost(Driver::explode);
            outer.onYield(Driver::explode);
          }
          runWorkers(command);
          if (command.field("nested").isPresent()) {
            client.withLock(command.text("nested"), inner -> stay(id, inner));
          } else {
            stay(id, outer);
          }
        });
  }

  static void explode(Object argument) {
    throw new OutOfMemoryError("thrown by a callback of the driver");
  }

  /** Futures inherit from the lock around them. Other threads would inherit nothing. */
  private void runWorkers(Command command) {
    var workers = command.field("workers").map(it -> new Command(it.getAsJsonObject()));
    if (workers.isEmpty()) {
      return;
    }
    var request = LockRequest.of(workers.get().text("name"));
    var turns =
        Stream.generate(() -> client.withLockAsync(request, CompletableFuture::completedFuture))
            .limit(workers.get().number("count"))
            .toList();
    try {
      turns.forEach(CompletableFuture::join);
    } catch (CompletionException failure) {
      throw (LockException) failure.getCause();
    }
  }

  private void stay(long id, HeldLock lock) {
    var block = new Block(new LinkedBlockingQueue<>(), new CompletableFuture<>());
    locks.put(id, lock);
    blocks.put(id, block);
    respond(id, object("token", lock.token()));
    for (Runnable step = null; step != LEAVE; ) {
      try {
        step = block.steps().take();
        step.run();
      } catch (InterruptedException loss) {
        // The block stays open until unlock.
      }
    }
  }

  private <T> void addReader(long id, Watch<T> watch, Function<T, JsonObject> translate) {
    var items = watch.iterator();
    readers.put(
        id,
        new Reader(
            watch, () -> items.hasNext() ? translate.apply(items.next()) : object("ended", true)));
  }
}
