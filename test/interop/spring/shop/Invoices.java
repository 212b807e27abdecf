package shop;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The work of the billing job. Each run waits until the test posts its outcome. */
@RestController
class Invoices {
  private final BlockingQueue<String> outcomes = new LinkedBlockingQueue<>();

  void send(long token) throws InterruptedException {
    System.out.println("billing with the token " + token);
    if (!outcomes.take().equals("ok")) {
      throw new IllegalStateException("billing has failed");
    }
  }

  @PostMapping("/invoices/{outcome}")
  void end(@PathVariable String outcome) {
    outcomes.add(outcome);
  }
}
