package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import lockmgr.junit.LockmgrExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.SpringBootTest.WebEnvironment;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.boot.test.web.server.LocalServerPort;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** The shop without its application.yaml, so with Spring Boot's default for open-in-view. */
@SpringBootTest(webEnvironment = WebEnvironment.RANDOM_PORT, properties = "spring.config.name=none")
@ExtendWith(OutputCaptureExtension.class)
class OpenInViewTest {
  @RegisterExtension static final LockmgrExtension NODE = new LockmgrExtension();

  @DynamicPropertySource
  static void useNode(DynamicPropertyRegistry registry) {
    registry.add("lockmgr.endpoints", NODE::endpoint);
  }

  @LocalServerPort int port;

  @Test
  void warnsOnceForEachMethod(CapturedOutput output) throws Exception {
    var client = HttpClient.newHttpClient();
    for (var path : new String[] {"/orders/1", "/orders/1", "/fenced/1", "/fenced/1"}) {
      var uri = URI.create("http://127.0.0.1:" + port + path);
      var request = HttpRequest.newBuilder(uri).POST(BodyPublishers.noBody()).build();
      assertEquals(200, client.send(request, BodyHandlers.discarding()).statusCode());
    }
    // Spring Boot's own warning about the setting does not mention the annotation.
    var warnings = output.getAll().lines().filter(line -> line.contains("@WithLock")).toList();
    assertEquals(2, warnings.size(), warnings.toString());
    assertTrue(warnings.get(0).matches(warningAbout("addItem")), warnings.get(0));
    assertTrue(warnings.get(1).matches(warningAbout("addItemFenced")), warnings.get(1));
  }

  private static String warningAbout(String method) {
    return ".* WARN .*shop.Orders." + method + "\\b.*spring.jpa.open-in-view.*";
  }
}
