package lockmgr.junit;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** How the server is found. These tests need no Node.js. */
class NodeTest {
  @TempDir Path folder;

  private static void assertFails(String part, Map<String, String> environment, Path directory) {
    var error = assertThrows(IllegalStateException.class, () -> Node.open(environment, directory));
    assertTrue(error.getMessage().contains(part), error.getMessage());
  }

  private Path failingServer(String path, String complaint) throws IOException {
    var file = folder.resolve(path);
    Files.createDirectories(file.getParent());
    Files.writeString(file, "#!/bin/sh\necho \"" + complaint + " $*\" >&2\n");
    assertTrue(file.toFile().setExecutable(true));
    return file;
  }

  @Test
  void errorWithoutServerTellsHowToInstallIt() {
    assertFails("or on PATH: unpack its archive", Map.of(), folder);
    var wrong = Map.of("LOCKMGR_SERVER", folder.toString());
    assertFails("cannot find the program lockmgr at " + folder, wrong, folder);
  }

  @Test
  @DisabledOnOs(OS.WINDOWS)
  void variableComesBeforeTheProjectAndThatBeforePath() throws IOException {
    String path = failingServer("my bin/lockmgr", "on path").getParent().toString();
    assertFails("before it was ready\non path serve --dev", Map.of("PATH", path), folder);
    failingServer("node_modules/.bin/lockmgr", "in project");
    assertFails("in project", Map.of("PATH", path), folder.resolve("module"));
    String named = failingServer("other", "by variable").toString();
    assertFails("by variable", Map.of("PATH", path, "LOCKMGR_SERVER", named), folder);
  }

  @Test
  void invalidUrlOfRunningNodeIsRejected() {
    assertFails("expected http://HOST:PORT", Map.of("LOCKMGR_TEST_NODE", "localhost:80"), folder);
    var withoutHost = Map.of("LOCKMGR_TEST_NODE", "http://localhost:80?grpc=90");
    assertFails("invalid gRPC endpoint: 90", withoutHost, folder);
  }
}
