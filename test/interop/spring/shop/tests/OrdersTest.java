package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.mockito.Mockito.mockStatic;
import static org.mockito.Mockito.when;

import jakarta.persistence.EntityManager;
import lockmgr.HeldLock;
import lockmgr.spring.CurrentLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.mockito.Answers;
import org.mockito.InjectMocks;
import org.mockito.Mock;
import org.mockito.junit.jupiter.MockitoExtension;

@ExtendWith(MockitoExtension.class)
class OrdersTest {
  @Mock(answer = Answers.RETURNS_DEEP_STUBS)
  EntityManager entityManager;

  @Mock HeldLock lock;
  @InjectMocks Orders orders;

  @Test
  void addsAnItem() {
    when(entityManager.find(Order.class, 7L)).thenReturn(new Order());
    try (var current = mockStatic(CurrentLock.class)) {
      current.when(CurrentLock::get).thenReturn(lock);
      assertEquals(1, orders.addItemFenced(7));
    }
  }
}
