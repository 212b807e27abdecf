import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Scanner;
import lockmgr.LockClient;
import lockmgr.LockException;
import lockmgr.LockRequest;

/** Locks a note, reads a line, and stores it in PostgreSQL behind a fence. */
public final class Note {
  private static final String STORE =
      "INSERT INTO notes VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body";

  private Note() {}

  /** The argument is the name of the note. */
  public static void main(String[] args) throws SQLException, InterruptedException {
    var name = args[0];
    var endpoints = System.getenv().getOrDefault("LOCKMGR_ENDPOINTS", "localhost:9090");
    try (var database = DriverManager.getConnection(System.getenv("JDBC_URL"));
        var client = LockClient.connect(endpoints)) {
      // An interrupt at a loss could end the write before the fence rejects it.
      var request = LockRequest.of(name).interruptOnLoss(false);
      client.withLock(request, lock -> write(database, name, lock.token()));
      System.out.println("stored");
    } catch (SQLException | LockException error) {
      if (!isRejection(error)) {
        throw error;
      }
      System.out.println("rejected: a later holder has written");
    }
  }

  private static void write(Connection database, String name, long token) throws SQLException {
    System.out.println("holds token " + token + "; type the note");
    try (var settings = database.createStatement();
        var fence = database.prepareStatement("CALL lockmgr_fence(?, ?)");
        var store = database.prepareStatement(STORE)) {
      store.setString(1, name);
      store.setString(2, new Scanner(System.in).nextLine());
      fence.setString(1, name);
      fence.setLong(2, token);
      database.setAutoCommit(false);
      settings.execute("SET LOCAL idle_in_transaction_session_timeout = '10s'");
      fence.execute();
      store.executeUpdate();
      database.commit();
    }
  }

  /** After a loss, withLock throws LOST, and adds the error of its function as a suppressed one. */
  private static boolean isRejection(Throwable error) {
    return error instanceof SQLException failure
        ? "LM001".equals(failure.getSQLState())
        : Arrays.stream(error.getSuppressed()).anyMatch(Note::isRejection);
  }
}
