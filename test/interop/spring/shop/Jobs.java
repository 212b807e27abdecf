package shop;

import java.util.concurrent.CompletableFuture;
import lockmgr.spring.CurrentLock;
import lockmgr.spring.WithLock;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

@Component
class Jobs {
  @Scheduled(cron = "${report.cron}")
  @WithLock(value = "nightly/report", skipIfBusy = true, holdAtLeast = "10m", recordResult = true)
  @Transactional
  public void report() {
    System.out.println("the report has the token " + CurrentLock.get().token());
  }

  @WithLock(value = "nightly/report", waitAtMost = "0s", recordResult = true)
  @Transactional
  public void reportNow() {
    report();
  }

  @WithLock(value = "nightly/sync", holdAtMost = "50ms")
  public void hang() throws InterruptedException {
    Thread.sleep(600_000);
  }

  @WithLock(value = "nightly/export", recordResult = true)
  public CompletableFuture<String> export(CompletableFuture<String> work) {
    return work;
  }
}
