package shop;

import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import lockmgr.spring.CurrentLock;
import lockmgr.spring.WithLock;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
class Orders {
  @PersistenceContext private EntityManager entityManager;

  @WithLock(value = "order/#{#id}", waitAtMost = "2s")
  @Transactional
  public int addItem(long id) {
    return entityManager.find(Order.class, id).addItem();
  }

  @WithLock(value = "order/#{#id}", waitAtMost = "2s")
  @Transactional
  public int addItemFenced(long id) {
    entityManager
        .createNativeQuery("SET LOCAL idle_in_transaction_session_timeout = '10s'")
        .executeUpdate();
    entityManager
        .createNativeQuery("CALL lockmgr_fence(:resource, :token)")
        .setParameter("resource", "order/" + id)
        .setParameter("token", CurrentLock.get().token())
        .executeUpdate();
    return entityManager.find(Order.class, id).addItem();
  }
}
