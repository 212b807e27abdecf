package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import lockmgr.LockException;
import lockmgr.junit.LockmgrExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

@SpringBootTest
class OrdersLockTest {
  @RegisterExtension static final LockmgrExtension NODE = new LockmgrExtension();

  @DynamicPropertySource
  static void useNode(DynamicPropertyRegistry registry) {
    registry.add("lockmgr.endpoints", NODE::endpoint);
  }

  @Autowired Orders orders;

  @Test
  void timesOutWhileTheOrderIsLocked() throws InterruptedException {
    try (var lock = NODE.client().acquire("order/7")) {
      var failure = assertThrows(LockException.class, () -> orders.addItem(7));
      assertEquals(LockException.Code.WAIT_TIMEOUT, failure.code());
    }
  }
}
