import com.zaxxer.hikari.HikariDataSource;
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
import java.util.Set;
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

  /** The methods whose next call fails. */
  private static final Set<String> SABOTAGED = ConcurrentHashMap.newKeySet();

  private static final Map<String, HikariDataSource> POOLS = new ConcurrentHashMap<>();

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
        CONNECTIONS.put(id, intercepted(open(id, args.get(0), args.get(1), args.get(2))));
      }
      case "close" -> {
        try (var pool = POOLS.remove(id)) {
          if (pool == null) {
            connection.close();
          }
        }
      }
      case "sql" -> {
        return query(connection, args.get(0));
      }
      case "unread" -> {
        var statement = connection.createStatement();
        statement.setFetchSize(1);
        return String.valueOf(statement.executeQuery(args.get(0)).next());
      }
      case "hurry" -> {
        connection.setNetworkTimeout(Runnable::run, 20);
        return query(connection, args.get(0));
      }
      case "autocommit" -> {
        return String.valueOf(connection.getAutoCommit());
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
      case "sabotage" -> SABOTAGED.add(args.get(0));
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

  private static Connection open(String id, String library, String url, String route)
      throws SQLException {
    var threshold = route.equals("direct") ? 1 : 0;
    var named = url.replace("application_name", "ApplicationName");
    var address = "jdbc:" + named + "&prepareThreshold=" + threshold;
    if (library.equals("jdbc")) {
      return DriverManager.getConnection(address);
    }
    var pool = new HikariDataSource();
    pool.setJdbcUrl(address);
    pool.setMaximumPoolSize(1);
    POOLS.put(id, pool);
    return pool.getConnection();
  }

  private static Connection intercepted(Connection connection) {
    InvocationHandler pausing =
        (proxy, method, args) -> {
          var job = PAUSES.remove(method.getName());
          if (job != null) {
            job.block("paused");
          }
          if (SABOTAGED.remove(method.getName())) {
            throw new SQLException("sabotaged");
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
