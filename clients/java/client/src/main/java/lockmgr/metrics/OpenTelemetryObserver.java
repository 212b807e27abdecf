package lockmgr.metrics;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import java.util.Objects;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import lockmgr.Observation;

/**
 * Makes an {@linkplain lockmgr.LockClientBuilder#observer observer} that records two histograms
 * with OpenTelemetry 1.32 or later: {@code lockmgr.client.wait.duration} by group and outcome, and
 * {@code lockmgr.client.hold.duration} by group and ending.
 */
public final class OpenTelemetryObserver {
  private OpenTelemetryObserver() {}

  /** Returns an observer that puts all locks into the group {@code all}. */
  public static Consumer<Observation> of(OpenTelemetry telemetry) {
    return of(telemetry, Histogram.ONE_GROUP);
  }

  /**
   * Returns an observer that asks a function for the group of a lock, or of the first of several.
   * The function must return a fixed set of values.
   */
  public static Consumer<Observation> of(OpenTelemetry telemetry, UnaryOperator<String> group) {
    var meter =
        Objects.requireNonNull(telemetry, "OpenTelemetry must not be null").getMeter("lockmgr");
    return Histogram.observer(
        group,
        (histogram, ofLock, end) -> {
          var instrument =
              meter
                  .histogramBuilder(histogram.metric)
                  .setDescription(histogram.description)
                  .setUnit("s")
                  .setExplicitBucketBoundariesAdvice(Histogram.BUCKET_SECONDS)
                  .build();
          var labels = Attributes.builder().put("group", ofLock).put(histogram.label, end).build();
          return nanos -> instrument.record(nanos / 1e9, labels);
        });
  }
}
