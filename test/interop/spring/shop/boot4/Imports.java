package shop;

import java.util.concurrent.TimeUnit;
import lockmgr.spring.CurrentLock;
import lockmgr.spring.WithLock;
import org.springframework.context.annotation.Configuration;
import org.springframework.resilience.annotation.EnableResilientMethods;
import org.springframework.resilience.annotation.Retryable;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** A job that always fails, and that Spring itself retries. */
@Component
class Imports {
  private int attempts;

  @Scheduled(initialDelay = 1, timeUnit = TimeUnit.DAYS)
  @Retryable
  @WithLock(value = "import/4", skipIfBusy = true, holdAtLeast = "10m", recordResult = true)
  public void run() {
    System.out.println("importing with the token " + CurrentLock.get().token());
    throw new IllegalStateException("attempt " + ++attempts + " has failed");
  }

  @Configuration
  @EnableResilientMethods
  static class Retries {}
}
