package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest(properties = "spring.autoconfigure.exclude=lockmgr.spring.LockmgrAutoConfiguration")
class WithoutLocksTest {
  @Autowired Orders orders;
  @Autowired OrderRepository repository;

  @Test
  void runsMethodsThatNeedNoToken() {
    assertEquals(repository.findById(1L).orElseThrow().items + 1, orders.addItem(1));
    assertThrows(IllegalStateException.class, () -> orders.addItemFenced(1));
  }
}
