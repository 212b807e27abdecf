package shop;

import lockmgr.spring.WithLock;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
class Checkout {
  private final OrderRepository repository;
  private final Audit audit;

  Checkout(OrderRepository repository, Audit audit) {
    this.repository = repository;
    this.audit = audit;
  }

  /** Changes the order, waits until the lock is lost, and then returns normally. */
  @WithLock(value = "order/#{#id}", waitAtMost = "2s")
  @Transactional
  public void outliveLock(long id) {
    repository.findById(id).orElseThrow().addItem();
    System.out.println("checking out order " + id + ".");
    try {
      Thread.sleep(600_000);
    } catch (InterruptedException lost) {
      audit.record(id);
    }
  }
}
