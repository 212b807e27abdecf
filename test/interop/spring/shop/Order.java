package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Table;

/** It has no version, so only the lock prevents a lost update. */
@Entity
@Table(name = "orders")
class Order {
  @Id long id;
  int items;

  int addItem() {
    return ++items;
  }
}
