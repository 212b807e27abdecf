package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.List;
import lockmgr.junit.LockmgrExtension;
import lockmgr.spring.WithLock;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.SpringBootTest.WebEnvironment;
import org.springframework.boot.test.web.server.LocalServerPort;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Profile;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.test.context.ActiveProfiles;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.web.bind.annotation.ModelAttribute;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The mistake with {@code @ModelAttribute} that SPRING.md shows, and its two remedies. */
@SpringBootTest(webEnvironment = WebEnvironment.RANDOM_PORT, properties = "lockmgr.wait-at-most=2m")
@ActiveProfiles("early")
@Import({EarlyLoadTest.OrderForm.class, EarlyLoadTest.CartForm.class})
@Timeout(120)
class EarlyLoadTest {
  @RegisterExtension static final LockmgrExtension NODE = new LockmgrExtension();

  @DynamicPropertySource
  static void useNode(DynamicPropertyRegistry registry) {
    registry.add("lockmgr.endpoints", NODE::endpoint);
  }

  @RestController
  @Profile("early")
  static class OrderForm {
    @Autowired OrderRepository repository;

    @ModelAttribute
    Order order(@PathVariable long id) {
      return repository.findById(id).orElseThrow();
    }

    @PostMapping("/stale/{id}")
    @WithLock("order/#{#id}")
    public void add(@PathVariable long id, @ModelAttribute(binding = false) Order order) {
      order.addItem(); // Wrong: the order was loaded before the lock.
      repository.save(order);
    }

    @PostMapping("/fresh/{id}")
    @WithLock("order/#{#id}")
    public void addToFresh(@PathVariable long id) {
      var order = repository.findById(id).orElseThrow();
      order.addItem();
      repository.save(order);
    }
  }

  @RestController
  @Profile("early")
  static class CartForm {
    @Autowired CartRepository repository;

    @ModelAttribute
    Cart cart(@PathVariable long id) {
      return repository.findById(id).orElseThrow();
    }

    @PostMapping("/versioned/{id}")
    @WithLock("order/#{#id}")
    public void add(@PathVariable long id, @ModelAttribute(binding = false) Cart cart) {
      cart.items++;
      repository.save(cart);
    }
  }

  @LocalServerPort int port;
  @Autowired JdbcTemplate database;

  private long id;

  @BeforeEach
  void createRows() {
    id = database.queryForObject("INSERT INTO orders DEFAULT VALUES RETURNING id", Long.class);
    database.execute("CREATE TABLE IF NOT EXISTS carts (id bigint, items int, version bigint)");
    database.update("INSERT INTO carts VALUES (?, 0, 0)", id);
  }

  @Test
  void anEntityFromBeforeTheLockOverwritesAnUpdate() throws Exception {
    assertEquals(List.of(200, 1), postBehindAnotherHolder("stale", "orders"));
  }

  @Test
  void loadingUnderTheLockKeepsBothUpdates() throws Exception {
    assertEquals(List.of(200, 11), postBehindAnotherHolder("fresh", "orders"));
  }

  @Test
  void aVersionColumnFailsTheStaleSave() throws Exception {
    assertEquals(List.of(500, 10), postBehindAnotherHolder("versioned", "carts"));
  }

  /** Returns the status and the items. The other holder adds 10 while the request waits. */
  private List<Integer> postBehindAnotherHolder(String route, String table) throws Exception {
    var uri = URI.create("http://127.0.0.1:%d/%s/%d".formatted(port, route, id));
    var request = HttpRequest.newBuilder(uri).POST(BodyPublishers.noBody()).build();
    var lock = NODE.client().acquire("order/" + id);
    var response = HttpClient.newHttpClient().sendAsync(request, BodyHandlers.discarding());
    while (!response.isDone() && NODE.client().check("order/" + id).queueLength() == 0) {
      Thread.sleep(10);
    }
    database.update("UPDATE orders SET items = 10 WHERE id = ?", id);
    database.update("UPDATE carts SET items = 10, version = 1 WHERE id = ?", id);
    lock.close();
    int status = response.get().statusCode();
    var items = "SELECT items FROM " + table + " WHERE id = ?";
    return List.of(status, database.queryForObject(items, Integer.class, id));
  }
}
