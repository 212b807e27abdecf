package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Table;

/** It has no version, so only the lock prevents a lost update. */
@Entity
@Table(name = "orders")
public class Order {
  @Id long id;
  int items;

  public long getId() {
    return id;
  }

  int addItem() {
    return ++items;
  }
}
