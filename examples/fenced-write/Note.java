import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Scanner;
import lockmgr.LockClient;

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
        var fence = database.prepareStatement("CALL lockmgr_fence(?, ?)");
        var store = database.prepareStatement(STORE);
        var client = LockClient.connect(endpoints);
        var lock = client.acquire(name)) {
      System.out.println("holds token " + lock.token() + "; type the note");
      store.setString(1, name);
      store.setString(2, new Scanner(System.in).nextLine());
      fence.setString(1, name);
      fence.setLong(2, lock.token());
      database.setAutoCommit(false);
      fence.execute();
      store.executeUpdate();
      database.commit();
      System.out.println("stored");
    } catch (SQLException error) {
      if (!"LM001".equals(error.getSQLState())) {
        throw error;
      }
      System.out.println("rejected: a later holder has written");
    }
  }
}
