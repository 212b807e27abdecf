package lockmgr.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The node of a test: a new process, or the node that the environment names.
 *
 * @param process null for a node that was running already
 */
record Node(InetSocketAddress grpc, Process process) implements AutoCloseable {
  /** This limit only ends what hangs, also on a busy machine. */
  static final Duration PATIENCE = Duration.ofMinutes(2);

  static Node open(Map<String, String> environment, Path directory) throws Exception {
    String url = environment.getOrDefault("LOCKMGR_TEST_NODE", "");
    return url.isEmpty() ? start(program(environment, directory)) : new Node(locate(url), null);
  }

  String endpoint() {
    String host = grpc.getHostString();
    return (host.contains(":") ? "[" + host + "]" : host) + ":" + grpc.getPort();
  }

  @Override
  public void close() {
    if (process != null) {
      stop(process);
    }
  }

  /** An interrupt does not end the wait. */
  private static void stop(Process process) {
    // Process.destroy would also close the pipes to which the node still writes.
    process.toHandle().destroy();
    process.onExit().completeOnTimeout(process, PATIENCE.toSeconds(), SECONDS).join();
    if (process.isAlive()) {
      process.destroyForcibly().onExit().join();
    }
  }

  private static String program(Map<String, String> environment, Path directory) {
    String named = environment.getOrDefault("LOCKMGR_SERVER", "");
    var projects = Stream.iterate(directory, Objects::nonNull, Path::getParent);
    // Windows spells it Path.
    String path = environment.getOrDefault("PATH", environment.getOrDefault("Path", ""));
    var candidates =
        Stream.concat(
                projects.map(project -> project.resolve("node_modules/.bin").toFile()),
                Stream.of(path.split(File.pathSeparator)).filter(s -> !s.isEmpty()).map(File::new))
            .map(folder -> new File(folder, File.separatorChar == '/' ? "lockmgr" : "lockmgr.cmd"));
    String missing =
        "cannot find the program lockmgr "
            + (named.isEmpty() ? "in node_modules/.bin or on PATH" : "at " + named)
            + ": unpack its archive, and set LOCKMGR_SERVER to its bin/lockmgr (`npm run archive`"
            + " in a checkout of lockmgr writes the archive to dist/release)";
    return (named.isEmpty() ? candidates : Stream.of(new File(named)))
        .filter(file -> file.isFile() && file.canExecute())
        .findFirst()
        .orElseThrow(() -> new IllegalStateException(missing))
        .getAbsolutePath();
  }

  private static Node start(String program) throws Exception {
    // A database keeps its fences, so tokens must be higher than those of earlier test nodes.
    var process = new ProcessBuilder(program, "serve", "--dev", "--first-token=clock").start();
    var log = Relay.inBackground(() -> new String(process.getErrorStream().readAllBytes(), UTF_8));
    String problem;
    try {
      var firstLine = Relay.inBackground(process.inputReader(UTF_8)::readLine);
      String line = firstLine.get(PATIENCE.toSeconds(), SECONDS);
      var grpc = field("grpc", Objects.toString(line, ""));
      if (grpc.isPresent()) {
        return new Node(address(grpc.get()), process);
      }
      problem = line == null ? "ended before it was ready" : "printed no endpoint, but " + line;
    } catch (TimeoutException e) {
      problem = "was not ready after " + PATIENCE.toSeconds() + " s";
    } catch (Exception e) {
      process.destroy();
      throw e;
    }
    stop(process);
    throw new IllegalStateException(
        "`%s serve --dev` %s\n%s"
            .formatted(program, problem, log.get(PATIENCE.toSeconds(), SECONDS)));
  }

  private static InetSocketAddress locate(String url) {
    var parts = Pattern.compile("(http://[^/?]+)/?(?:\\?grpc=(.+))?").matcher(url);
    try {
      if (!parts.matches()) {
        throw new IOException("expected http://HOST:PORT, or http://HOST:PORT?grpc=HOST:PORT");
      }
      if (parts.group(2) != null) {
        return address(URI.create(url).getQuery().substring("grpc=".length()));
      }
      var cluster = URI.create(parts.group(1) + "/v1/cluster");
      var connection = cluster.toURL().openConnection(Proxy.NO_PROXY);
      connection.setConnectTimeout((int) PATIENCE.toMillis());
      connection.setReadTimeout((int) PATIENCE.toMillis());
      try (var body = connection.getInputStream()) {
        String port =
            field("grpc_port", new String(body.readAllBytes(), UTF_8))
                .orElseThrow(() -> new IOException("it tells no gRPC port; add ?grpc=HOST:PORT"));
        return address(cluster.getHost() + ":" + port);
      }
    } catch (IOException | IllegalArgumentException e) {
      throw new IllegalStateException(
          "cannot use LOCKMGR_TEST_NODE=" + url + ": " + e.getMessage(), e);
    }
  }

  /** Reads a number, or a string without escapes. The name must be unique in the JSON text. */
  private static Optional<String> field(String name, String json) {
    var values = Pattern.compile('"' + name + "\":\"?([^\",}]+)").matcher(json).results();
    return values.findFirst().map(value -> value.group(1));
  }

  private static InetSocketAddress address(String endpoint) throws IOException {
    var parts = Pattern.compile("(.+):(\\d+)").matcher(endpoint);
    if (!parts.matches()) {
      throw new IOException("invalid gRPC endpoint: " + endpoint + " (expected HOST:PORT)");
    }
    return new InetSocketAddress(parts.group(1), Integer.parseInt(parts.group(2)));
  }
}
