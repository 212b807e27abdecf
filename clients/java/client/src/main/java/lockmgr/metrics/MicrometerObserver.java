package lockmgr.metrics;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import lockmgr.Observation;

/**
 * Makes an {@linkplain lockmgr.LockClientBuilder#observer observer} that records two timers with
 * Micrometer: {@code lockmgr.client.wait.duration} by group and outcome, and {@code
 * lockmgr.client.hold.duration} by group and ending.
 */
public final class MicrometerObserver {
  private MicrometerObserver() {}

  /** Returns an observer that puts all locks into the group {@code all}. */
  public static Consumer<Observation> of(MeterRegistry registry) {
    return of(registry, Histogram.ONE_GROUP);
  }

  /**
   * Returns an observer that asks a function for the group of a lock, or of the first of several.
   * The function must return a fixed set of values.
   */
  public static Consumer<Observation> of(MeterRegistry registry, UnaryOperator<String> group) {
    Objects.requireNonNull(registry, "the registry must not be null");
    var buckets =
        Histogram.BUCKET_SECONDS.stream()
            .map(seconds -> Duration.ofNanos(Math.round(seconds * 1e9)))
            .toArray(Duration[]::new);
    return Histogram.observer(
        group,
        (histogram, ofLock, end) -> {
          var timer =
              Timer.builder(histogram.metric)
                  .description(histogram.description)
                  .tags("group", ofLock, histogram.label, end)
                  .serviceLevelObjectives(buckets)
                  .register(registry);
          return nanos -> timer.record(nanos, TimeUnit.NANOSECONDS);
        });
  }
}
