package lockmgr.spring;

/** A bean of this type gives the label {@code group} of the metrics its values. */
@FunctionalInterface
public interface LockGroups {
  /** Returns one of a few groups, such as {@code order} for {@code order/7}. */
  String groupOf(String name);
}
