package lockmgr.metrics;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import lockmgr.Observation;
import lockmgr.Observation.Ending;
import lockmgr.Observation.Mode;
import lockmgr.Observation.Outcome;
import org.junit.jupiter.api.Test;

class MetricsTest {
  private static final List<String> NAMES = List.of("order/7", "stock");
  private static final Observation WAIT =
      new Observation.Request(NAMES, Mode.MIXED, Duration.ofMillis(250), Outcome.TIMED_OUT);
  private static final Observation HOLD =
      new Observation.Hold(NAMES, Mode.MIXED, Duration.ofSeconds(2), Ending.FORCED);
  private static final List<Observation> PAIR =
      List.of(new Observation.Request(NAMES, Mode.MIXED, WAIT.duration(), Outcome.GRANTED), HOLD);

  private static String prefixOf(String name) {
    return name.startsWith("order/") ? "order" : "other";
  }

  @Test
  void micrometerGetsTwoTimers() {
    var registry = new SimpleMeterRegistry();
    List.of(WAIT, WAIT).forEach(MicrometerObserver.of(registry));
    MicrometerObserver.of(registry, MetricsTest::prefixOf).accept(HOLD);
    var waits =
        registry
            .get("lockmgr.client.wait.duration")
            .tags("group", "all", "outcome", "timed-out")
            .timer();
    var holds =
        registry
            .get("lockmgr.client.hold.duration")
            .tags("group", "order", "ending", "forced")
            .timer();
    assertEquals(0.5, waits.totalTime(TimeUnit.SECONDS));
    assertEquals(2, holds.totalTime(TimeUnit.SECONDS));
    assertEquals(
        Histogram.BUCKET_SECONDS,
        Stream.of(waits.takeSnapshot().histogramCounts())
            .map(it -> it.bucket(TimeUnit.SECONDS))
            .toList());
  }

  @Test
  void micrometerRecordsAHoldWithoutItsWait() {
    var registry = new SimpleMeterRegistry();
    PAIR.forEach(MicrometerObserver.of(registry));
    var holds = registry.get("lockmgr.client.hold.duration").timer();
    assertEquals(2, holds.totalTime(TimeUnit.SECONDS));
  }

  @Test
  void openTelemetryRecordsAHoldWithoutItsWait() {
    var reader = InMemoryMetricReader.create();
    var meters = SdkMeterProvider.builder().registerMetricReader(reader).build();
    try (var telemetry = OpenTelemetrySdk.builder().setMeterProvider(meters).build()) {
      PAIR.forEach(OpenTelemetryObserver.of(telemetry));
      var sums =
          reader.collectAllMetrics().stream()
              .filter(metric -> metric.getName().equals("lockmgr.client.hold.duration"))
              .flatMap(metric -> metric.getHistogramData().getPoints().stream())
              .map(point -> point.getSum());
      assertEquals(List.of(2.0), sums.toList());
    }
  }

  @Test
  void openTelemetryGetsTwoHistograms() {
    var reader = InMemoryMetricReader.create();
    var meters = SdkMeterProvider.builder().registerMetricReader(reader).build();
    try (var telemetry = OpenTelemetrySdk.builder().setMeterProvider(meters).build()) {
      List.of(WAIT, WAIT).forEach(OpenTelemetryObserver.of(telemetry));
      OpenTelemetryObserver.of(telemetry, MetricsTest::prefixOf).accept(HOLD);
      var recorded =
          reader.collectAllMetrics().stream()
              .collect(
                  Collectors.toMap(
                      metric -> metric.getName() + " in " + metric.getUnit(),
                      metric -> {
                        var point = metric.getHistogramData().getPoints().iterator().next();
                        assertEquals(Histogram.BUCKET_SECONDS, point.getBoundaries());
                        return List.<Object>of(point.getAttributes(), point.getSum());
                      }));
      var ofWaits = Attributes.builder().put("group", "all").put("outcome", "timed-out").build();
      var ofHolds = Attributes.builder().put("group", "order").put("ending", "forced").build();
      assertEquals(
          Map.of(
              "lockmgr.client.wait.duration in s", List.of(ofWaits, 0.5),
              "lockmgr.client.hold.duration in s", List.of(ofHolds, 2.0)),
          recorded);
    }
  }
}
