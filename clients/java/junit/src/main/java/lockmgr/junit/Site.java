package lockmgr.junit;

import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * A node with its endpoints, which one extension uses at a time.
 *
 * <p>A site that is kept lasts as long as the JVM, because clients of the application may outlive a
 * test. There are only as many as were in use at once. No shutdown hook stops their nodes: other
 * hooks still release locks, and a node ends with its parent by itself.
 */
final class Site {
  /** The oldest first. It guards itself and {@link #isInUse}. */
  private static final List<Site> KEPT = new ArrayList<>();

  final Node node;
  final Relay relay;
  final Operator operator;
  private final Map<String, String> environment;
  private boolean isInUse = true;

  /** Opens a site that ends when it is left. */
  Site(Map<String, String> environment) throws Exception {
    this.environment = environment;
    node = Node.open(environment, Path.of("").toAbsolutePath());
    try {
      relay = new Relay(node.grpc());
      operator = new Operator(node.grpc());
    } catch (Exception | LinkageError e) {
      node.close();
      throw e;
    }
  }

  /** Takes a site that is kept: the previous one if it is free, or the oldest, or a new one. */
  static Site take(Map<String, String> environment, Site previous) throws Exception {
    synchronized (KEPT) {
      var free = KEPT.stream().filter(site -> site.isFreeFor(environment)).toList();
      if (!free.isEmpty()) {
        var site = previous != null && free.contains(previous) ? previous : free.get(0);
        site.isInUse = true;
        return site;
      }
    }
    var site = new Site(environment);
    synchronized (KEPT) {
      KEPT.add(site);
    }
    return site;
  }

  void leave() throws IOException {
    synchronized (KEPT) {
      isInUse = false;
      if (KEPT.contains(this)) {
        return;
      }
    }
    try (node;
        relay) {
      operator.close();
    }
  }

  private boolean isFreeFor(Map<String, String> wanted) {
    return !isInUse
        && environment.equals(wanted)
        && (node.process() == null || node.process().isAlive());
  }
}
