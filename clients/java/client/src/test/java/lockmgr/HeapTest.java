package lockmgr;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.locks.LockSupport;
import lockmgr.v1.Lock.ClientMessage;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Runs a program whose heap is really full. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class HeapTest {
  /** Keeps its heap full until it is interrupted. */
  static final class Program {
    static volatile Object rows;

    public static void main(String[] args) throws InterruptedException {
      var patience = Duration.ofMinutes(4);
      try (var client = LockClient.builder(args[0]).connectTimeout(patience).connect()) {
        try {
          client.withLock("a", lock -> fillAndWait());
        } catch (LockException error) {
          System.out.print(error.code());
        }
        System.out.print(" " + client.acquire("b").names());
      }
    }

    private static void fillAndWait() {
      // Links these calls while there is room.
      LockSupport.parkNanos(1);
      while (!Thread.currentThread().isInterrupted()) {
        try {
          rows = new Object[] {rows, new byte[64]};
        } catch (OutOfMemoryError full) {
          LockSupport.parkNanos(50_000_000);
        }
      }
      rows = null;
    }
  }

  @Test
  void lossIsReportedWhileTheHeapIsFullAndTheClientWorksAfterwards() throws Exception {
    try (var service = new FakeService()) {
      service.usableMs = 3000;
      service.holdsBack = ClientMessage::hasRenew;
      var process =
          new ProcessBuilder(
                  Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                  "-Xmx24m",
                  "-XX:+UseSerialGC",
                  "-XX:TieredStopAtLevel=1",
                  "-Xlog:disable",
                  "-cp",
                  System.getProperty("java.class.path"),
                  Program.class.getName(),
                  service.endpoint())
              .redirectError(ProcessBuilder.Redirect.INHERIT)
              .start();
      try {
        process.waitFor();
        assertEquals("LOST [b]", new String(process.getInputStream().readAllBytes(), UTF_8));
      } finally {
        process.destroyForcibly();
      }
    }
  }
}
