package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Table;
import jakarta.persistence.Version;

/** Unlike an order, it has a version column. */
@Entity
@Table(name = "carts")
class Cart {
  @Id long id;
  int items;
  @Version Long version;
}
