package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.util.HashSet;
import lockmgr.v1.Lock.SessionResponse;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(300)
class SessionTest {
  private static Object field(Object owner, String name) throws ReflectiveOperationException {
    var field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field.get(owner);
  }

  /** The symptom was the log line "an unexpected error: event executor terminated". */
  @Test
  void messageThatIsReadAfterTheCloseIsNoError() throws Exception {
    try (var service = new FakeService()) {
      var before = Thread.getAllStackTraces().keySet();
      var client = NodeTestBase.patient(service.endpoint()).connect();
      client.acquire("a");
      var keeper = (Keeper) field(client, "keeper");
      var session = (Session) field(keeper.sessions, "session");
      var network = new HashSet<>(Thread.getAllStackTraces().keySet());
      network.removeIf(
          each -> before.contains(each) || !each.getName().contains("lockmgr-network"));
      assertEquals(1, network.size());
      client.close();
      network.iterator().next().join();
      session.onMessage(SessionResponse.getDefaultInstance());
      assertNull(field(keeper.loop, "defect"));
    }
  }
}
