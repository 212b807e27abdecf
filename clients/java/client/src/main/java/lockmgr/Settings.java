package lockmgr;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Objects;

/**
 * The settings of a client, with their defaults. A connect timeout of 0 is not set.
 *
 * @param responseTimeoutMs how long a node may take before the client gives up on its connection
 */
record Settings(
    String owner,
    String metadata,
    long ttlMs,
    long connectTimeoutMs,
    long requestTimeoutMs,
    long responseTimeoutMs,
    boolean followsLeader) {

  /** The owner and the metadata may be null. */
  static Settings of(
      String owner,
      String metadata,
      long ttlMs,
      long connectTimeoutMs,
      long requestTimeoutMs,
      boolean followsLeader) {
    var host = hostName();
    long pid = ProcessHandle.current().pid();
    var process = Map.of("host", host, "pid", pid, "version", LockClient.VERSION);
    return new Settings(
        Objects.requireNonNullElse(owner, host + "/" + pid),
        Objects.requireNonNullElse(metadata, Checks.json(process)),
        ttlMs,
        connectTimeoutMs,
        requestTimeoutMs,
        Math.min(Math.max(ttlMs / 6, 400), 3000),
        followsLeader);
  }

  /** How long an attempt to connect may be without a response before the next one begins. */
  long attemptIntervalMs(boolean hasLease) {
    return Math.min(responseTimeoutMs(), Math.max(100, ttlMs / (hasLease ? 40 : 10)));
  }

  long renewalMs() {
    return Math.min(ttlMs / 3, 5000);
  }

  /** The name is only for display. InetAddress asks the name server, which may be slow. */
  private static String hostName() {
    var file = Path.of("/proc/sys/kernel/hostname");
    try {
      return Files.isReadable(file)
          ? Files.readString(file).strip()
          : InetAddress.getLocalHost().getHostName();
    } catch (IOException unknown) {
      return "localhost";
    }
  }
}
