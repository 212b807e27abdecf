package shop;

import org.springframework.http.HttpStatus;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** Like most controllers, it reads the entity before it calls the locked method. */
@RestController
class Routes {
  private final OrderRepository repository;
  private final Orders orders;
  private final Checkout checkout;

  Routes(OrderRepository repository, Orders orders, Checkout checkout) {
    this.repository = repository;
    this.orders = orders;
    this.checkout = checkout;
  }

  @GetMapping("/orders/{id}")
  int items(@PathVariable long id) {
    return find(id).items;
  }

  @PostMapping("/orders/{id}")
  int add(@PathVariable long id) {
    return orders.addItem(find(id).id);
  }

  @PostMapping("/fenced/{id}")
  int addFenced(@PathVariable long id) {
    return orders.addItemFenced(find(id).id);
  }

  @PostMapping("/checkout/{id}")
  void checkOut(@PathVariable long id) {
    checkout.outliveLock(find(id).id);
  }

  private Order find(long id) {
    return repository
        .findById(id)
        .orElseThrow(() -> new ResponseStatusException(HttpStatus.NOT_FOUND));
  }
}
