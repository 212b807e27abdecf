package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.ServiceConfigurationError;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The client in builds whose libraries do not fit together. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class BuildTest {
  /**
   * The class loaders with a copy of Netty, which must never be collected. Unloading its native
   * library would unregister the native methods of the Netty that serves the other tests.
   */
  static final List<ClassLoader> KEPT_LOADERS = new ArrayList<>();

  /** Runs in a class loader of its own. */
  public static final class Program implements UnaryOperator<String> {
    /** Is called by reflection. */
    public Program() {}

    @Override
    public String apply(String endpoint) {
      var builder = LockClient.builder(endpoint).connectTimeout(Duration.ofHours(1));
      try (var client = builder.connect()) {
        return "lease " + client.leaseId();
      } catch (LockException error) {
        return error.code() + ": " + error.getMessage();
      }
    }
  }

  /** Runs the program without the classes and resources whose names contain this text. */
  @SuppressWarnings("unchecked")
  private static String runWithout(String part) throws Exception {
    var urls = new ArrayList<URL>();
    for (var path : System.getProperty("java.class.path").split(File.pathSeparator)) {
      urls.add(new File(path).toURI().toURL());
    }
    try (var service = new FakeService();
        var loader =
            new URLClassLoader(urls.toArray(URL[]::new), ClassLoader.getPlatformClassLoader()) {
              @Override
              protected Class<?> findClass(String name) throws ClassNotFoundException {
                if (name.contains(part)) {
                  throw new ClassNotFoundException(name);
                }
                return super.findClass(name);
              }

              @Override
              public Enumeration<URL> findResources(String name) throws IOException {
                var found = Collections.list(super.findResources(name));
                found.removeIf(url -> url.toString().contains(part));
                return Collections.enumeration(found);
              }
            }) {
      KEPT_LOADERS.add(loader);
      var program = loader.loadClass(Program.class.getName()).getConstructor().newInstance();
      return ((UnaryOperator<String>) program).apply(service.endpoint());
    }
  }

  @Test
  void missingClassFailsAtOnceAndNamesTheRemedy() throws Exception {
    var result = runWithout("io.grpc.internal.KeepAliveManager");
    assertTrue(result.matches("INVALID: .*grpc-bom.*KeepAliveManager.*"), result);
  }

  @Test
  void shadedJarWorksWithoutTheServiceFilesOfTheCore() throws Exception {
    assertEquals("lease " + FakeService.LEASE, runWithout("/grpc-core-"));
  }

  @Test
  void missingProviderIsNoOutage() {
    for (var cause :
        List.of(
            new ServiceConfigurationError("io.grpc.LoadBalancerProvider: not found"),
            new IllegalStateException("Could not find policy 'pick_first'"),
            new IllegalArgumentException("Could not find a NameResolverProvider for dns:///a"))) {
      var error = Errors.unexpected("cannot connect", new RuntimeException(cause));
      assertTrue(Errors.isBrokenBuild(error) && error.getMessage().contains("merge the service"));
    }
    assertFalse(
        Errors.isBrokenBuild(Errors.unexpected("cannot connect", new IOException("reset"))));
  }
}
