package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import javax.net.ssl.SSLContext;
import lockmgr.LockException.Code;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class StartTest extends NodeTestBase {

  @Test
  void unusedClientHasNoThreadAndNoLease() throws Exception {
    closeClients();
    until(() -> ThreadTest.threadsOfClients().isEmpty());
    client = LockClient.create(ENDPOINT);
    assertEquals(0, client.leaseId());
    assertEquals(List.of(), ThreadTest.threadsOfClients());
    client.close();
    assertFails(Code.CLOSED, () -> client.acquire(name));
    until(() -> ThreadTest.threadsOfClients().isEmpty());
  }

  @Test
  void wrongSettingsFailAtOnce() {
    assertFails(Code.INVALID, () -> LockClient.create(""));
    assertFails(Code.INVALID, patient(ENDPOINT).tokenFile(Path.of(name))::create);
  }

  @Test
  void sslContextReplacesTheFilesOfTheProfile(@TempDir Path folder) throws Exception {
    var content = "LOCKMGR_ENDPOINTS=localhost:1\nLOCKMGR_CA=a\nLOCKMGR_CERT=b\nLOCKMGR_KEY=c";
    Files.writeString(folder.resolve("lockmgr.env"), content);
    assertFails(Code.INVALID, LockClient.builder().profile(folder)::create);
    LockClient.builder().sslContext(SSLContext.getDefault()).profile(folder).create().close();
  }

  @Test
  void firstCallConnectsWithoutTheConnectTimeout() throws Exception {
    try (var lazy = patient(ENDPOINT).connectTimeout(Duration.ofMillis(1)).create()) {
      assertEquals(lazy.acquire(name).leaseId(), lazy.leaseId());
    }
  }

  @Test
  void refusedHelloFailsEachKindOfCall() {
    try (var lazy = patient(ENDPOINT).ttl(Duration.ofDays(2)).create()) {
      assertFails(Code.INVALID, () -> lazy.acquire(name));
      assertFails(Code.INVALID, () -> lazy.check(name));
      assertFails(Code.INVALID, () -> lazy.observe(name));
    }
  }
}
