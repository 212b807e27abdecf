import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import lockmgr.LockException;
import lockmgr.PostgresFence;

/** The driver for Java's guard, as ../driver.ts describes it. An instance is a job. */
public final class GuardDriver {
  private static final Map<String, Connection> CONNECTIONS = new ConcurrentHashMap<>();

  /** The job that pauses at the next call of the method with this name. */
  private static final Map<String, GuardDriver> PAUSES = new ConcurrentHashMap<>();

  private final String name;
  private final BlockingQueue<List<String>> commands = new LinkedBlockingQueue<>();
  private Exception lastError;
  private boolean hasBegun;

  private GuardDriver(String name) {
    this.name = name;
  }

  public static void main(String[] args) throws IOException {
    var jobs = new HashMap<String, GuardDriver>();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (var line = input.readLine(); line != null; line = input.readLine()) {
      var words = List.of(line.split("\t", -1));
      var job = jobs.computeIfAbsent(words.get(0), GuardDriver::start);
      job.commands.add(words.subList(1, words.size()));
    }
    System.exit(0);
  }

  private static GuardDriver start(String name) {
    var job = new GuardDriver(name);
    new Thread(new FutureTask<>(job::serve)).start();
    return job;
  }

  /** Runs commands until one ends the block. */
  private String serve() throws Exception {
    for (var command = commands.take();
        !command.get(0).equals("leave");
        command = commands.take()) {
      if (command.get(0).equals("throw")) {
        throw lastError == null ? new IllegalStateException("thrown") : lastError;
      }
      try {
        respond("ok", run(command.get(0), command.get(1), command.subList(2, command.size())));
      } catch (Exception error) {
        lastError = error;
        respond(error instanceof LockException own ? own.code().name() : "error", error.toString());
      }
    }
    return "";
  }

  private void respond(String outcome, String text) {
    System.out.println(name + "\t" + outcome + "\t" + text.replaceAll("\\s+", " "));
  }

  private String block(String outcome) throws Exception {
    lastError = null;
    respond(outcome, "");
    return serve();
  }

  private String run(String operation, String id, List<String> args) throws Exception {
    var connection = CONNECTIONS.get(id);
    switch (operation) {
      case "open" -> {
        hasBegun = false;
        CONNECTIONS.put(id, open(args.get(1), args.get(2)));
      }
      case "close" -> connection.close();
      case "sql" -> {
        return query(connection, args.get(0));
      }
      case "begin" -> {
        hasBegun = true;
        connection.setAutoCommit(false);
      }
      case "commit" -> {
        connection.commit();
        restoreAutoCommit(connection);
      }
      case "rollback" -> {
        connection.rollback();
        restoreAutoCommit(connection);
      }
      case "raise" -> fenceOf(args).raise(connection);
      case "guard" -> fenceOf(args).transaction(connection, () -> block("inside"));
      case "pause" -> PAUSES.put(args.get(0).equals("commit") ? "commit" : "setAutoCommit", this);
      case "table" -> {
        return PostgresFence.TABLE;
      }
      default -> throw new IllegalArgumentException("unknown operation: " + operation);
    }
    return "";
  }

  private void restoreAutoCommit(Connection connection) throws SQLException {
    if (hasBegun) {
      hasBegun = false;
      connection.setAutoCommit(true);
    }
  }

  private static Connection open(String url, String route) throws SQLException {
    var threshold = route.equals("direct") ? 1 : 0;
    var connection = DriverManager.getConnection("jdbc:" + url + "&prepareThreshold=" + threshold);
    InvocationHandler pausing =
        (proxy, method, args) -> {
          var job = PAUSES.remove(method.getName());
          if (job != null) {
            job.block("paused");
          }
          try {
            return method.invoke(connection, args);
          } catch (InvocationTargetException error) {
            throw error.getCause();
          }
        };
    var loader = GuardDriver.class.getClassLoader();
    return (Connection) Proxy.newProxyInstance(loader, new Class<?>[] {Connection.class}, pausing);
  }

  private static String query(Connection connection, String sql) throws SQLException {
    try (var statement = connection.createStatement()) {
      var hasRow = statement.execute(sql) && statement.getResultSet().next();
      return hasRow ? statement.getResultSet().getString(1) : "";
    }
  }

  private static PostgresFence fenceOf(List<String> args) {
    var fence = PostgresFence.of(args.get(0), Long.parseLong(args.get(1)));
    var idle = args.get(2);
    return idle.isEmpty() ? fence : fence.idleMax(Duration.ofNanos(Long.parseLong(idle) * 1_000));
  }
}
