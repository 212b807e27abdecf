package lockmgr.metrics;

import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import java.util.function.UnaryOperator;
import lockmgr.Observation;

/** The names, labels and buckets of the metrics, which are the same in all libraries. */
enum Histogram {
  WAIT(
      "lockmgr.client.wait.duration",
      "The time from a request for a lock to its outcome.",
      "outcome"),
  HOLD(
      "lockmgr.client.hold.duration",
      "The time from the grant of a lock to its release or loss.",
      "ending");

  static final List<Double> BUCKET_SECONDS =
      List.of(
          0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0,
          300.0, 900.0, 3600.0);

  static final UnaryOperator<String> ONE_GROUP = name -> "all";

  final String metric;
  final String description;

  /** The label beside {@code group}. */
  final String label;

  Histogram(String metric, String description, String label) {
    this.metric = metric;
    this.description = description;
    this.label = label;
  }

  /** A library of metrics. */
  interface Library {
    /** Returns what records nanoseconds with these values of the two labels. */
    LongConsumer open(Histogram histogram, String group, String end);
  }

  private record Series(Histogram histogram, String group, Enum<?> end) {
    LongConsumer openIn(Library library) {
      return library.open(histogram, group, end.name().toLowerCase(Locale.ROOT).replace('_', '-'));
    }
  }

  static Consumer<Observation> observer(UnaryOperator<String> grouping, Library library) {
    Objects.requireNonNull(grouping, "the function for the group must not be null");
    Map<Series, LongConsumer> opened = new ConcurrentHashMap<>();
    return event -> {
      var group =
          Objects.requireNonNull(
              grouping.apply(event.names().get(0)), "the group of a lock must not be null");
      var series =
          event instanceof Observation.Request request
              ? new Series(WAIT, group, request.outcome())
              : new Series(HOLD, group, ((Observation.Hold) event).ending());
      opened.computeIfAbsent(series, it -> it.openIn(library)).accept(event.duration().toNanos());
    };
  }
}
