package shop;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import lockmgr.LockException;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

@RestController
class Routes {
  private final Orders orders;
  private final Jobs jobs;

  Routes(Orders orders, Jobs jobs) {
    this.orders = orders;
    this.jobs = jobs;
  }

  @PostMapping("/orders/{id}")
  int add(@PathVariable long id) {
    return orders.addItem(id);
  }

  @PostMapping("/fenced/{id}")
  int addFenced(@PathVariable long id) {
    return orders.addItemFenced(id);
  }

  @PostMapping("/report")
  void report() {
    jobs.report();
  }

  @PostMapping("/hang")
  void hang() throws InterruptedException {
    jobs.hang();
  }

  /** The first future completes after the call, and the second has failed before it. */
  @PostMapping("/export")
  String export() {
    var work = new CompletableFuture<String>();
    var first = jobs.export(work);
    work.complete("done");
    var second = jobs.export(CompletableFuture.failedFuture(new IOException()));
    return first.join() + " " + second.exceptionally(failure -> "failed").join();
  }

  @ExceptionHandler
  String codeOf(LockException failure) {
    return failure.code().name();
  }
}
