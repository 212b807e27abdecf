package shop;

import java.time.Duration;
import lockmgr.LockClient;
import lockmgr.LockRequest;
import org.springframework.context.annotation.Lazy;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

@Component
class Billing {
  private final LockClient client;
  private final Invoices invoices;

  /** The client is lazy, because WithoutLocksTest has none. */
  Billing(@Lazy LockClient client, Invoices invoices) {
    this.client = client;
    this.invoices = invoices;
  }

  @Scheduled(cron = "${billing.cron}")
  public void bill() throws InterruptedException {
    var marker = LockRequest.of("billing/done").holdAtLeast(Duration.ofHours(12));
    var election = LockRequest.of("billing/turn").waitAtMost(Duration.ofHours(6));
    try (var leadership = client.campaign(election)) {
      var done = client.check("billing/done");
      if (!done.holders().isEmpty() || !done.delays().isEmpty()) {
        return;
      }
      client.withLock(election.within(leadership), lock -> invoices.send(lock.token()));
      client.withLock(marker.recordResult(true), lock -> {});
    }
  }
}
