package lockmgr.spring;

/** A bean of this type gives the label {@code group} of the metrics its values. */
@FunctionalInterface
public interface LockGroups {
  /**
   * Returns one of a fixed set of values, as {@code name.startsWith("order/") ? "order" : "other"}
   * does. Each value adds series to the metrics.
   */
  String groupOf(String name);
}
