package shop;

import java.util.concurrent.TimeUnit;
import lockmgr.spring.CurrentLock;
import lockmgr.spring.WithLock;
import org.springframework.context.annotation.Configuration;
import org.springframework.retry.annotation.EnableRetry;
import org.springframework.retry.annotation.Retryable;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** A job that always fails, and that Spring Retry retries. */
@Component
class Imports {
  private int attempts;

  @Scheduled(initialDelay = 1, timeUnit = TimeUnit.DAYS)
  @Retryable
  @WithLock(value = "import/3", skipIfBusy = true, holdAtLeast = "10m", recordResult = true)
  public void run() {
    System.out.println("importing with the token " + CurrentLock.get().token());
    throw new IllegalStateException("attempt " + ++attempts + " has failed");
  }

  @Configuration
  @EnableRetry
  static class Retries {}
}
