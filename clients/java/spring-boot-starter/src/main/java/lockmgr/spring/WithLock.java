package lockmgr.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import lockmgr.LockRequest;

/**
 * Runs a method of a bean as a block under a lock, and outside its transaction. If the method
 * returns a {@code CompletionStage}, the lock is held until that has completed. The method gets its
 * lock from {@link CurrentLock}. A call from within the same bean would take no lock, so startup
 * fails unless the caller holds the same one. If the lock is known to be lost before a transaction
 * of the method commits, that transaction rolls back.
 *
 * <p>All texts may contain <code>${placeholders}</code>. Durations are written as in properties,
 * such as {@code "500ms"} or {@code "5m"}.
 *
 * <p>The annotation works on inherited methods, interfaces and generic base classes, and as a
 * meta-annotation, but not in a GraalVM native image. Cancelling a returned stage ends neither the
 * work nor the lock. An unfinished plain {@code Future} is cancelled, and the call throws {@code
 * INVALID} after the method's transaction has committed. A streamed response body is written after
 * the release.
 *
 * <p>A call on {@code this} is accepted if the caller has the same names, passes their parameters
 * on unchanged, and is not a lambda or an inner class. It begins no transaction, so the caller
 * needs the same {@code @Transactional}. In Kotlin, the check misses calls through a function
 * reference or from a suspending function.
 *
 * <p>With {@code @Retryable} or {@code @Retry}, each attempt acquires the lock separately. With
 * both {@link #skipIfBusy} and {@link #holdAtLeast}, attempts within the minimum hold share its
 * grant and its {@link #holdAtMost}. A call is never skipped after a failed attempt, but throws its
 * last failure.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface WithLock {
  /**
   * The names of the locks, such as <code>"order/#{#id}"</code>. A part in braces is an expression
   * over the parameters. If it is null or empty, the call fails with {@code INVALID}. A collection
   * gives one name for each element.
   *
   * <p>A literal {@code #} is written <code>#{'#'}</code>. An object without its own {@code
   * toString} is {@code INVALID}, and so are more than 64 names. Without the compiler's flag {@code
   * -parameters}, the first parameter is {@code #p0}.
   */
  String[] value();

  /**
   * See {@link LockRequest#waitAtMost}. The default is 0 with {@link #skipIfBusy} or {@link
   * #holdAtLeast}. Otherwise it is the property {@code lockmgr.wait-at-most}, and without that
   * there is no timeout.
   */
  String waitAtMost() default "";

  /**
   * Whether a {@code void} method is skipped if its lock is busy. Other failures still throw.
   *
   * <p>The logger {@code lockmgr.spring.WithLock} shows skipped runs at the level DEBUG.
   */
  boolean skipIfBusy() default false;

  /** Whether the locks are held together with other shared holders. */
  boolean shared() default false;

  /** Makes each lock a semaphore with this total number of permits. */
  String limit() default "";

  /** How many permits of the {@link #limit} a call takes. */
  int permits() default 1;

  /**
   * See {@link LockRequest#holdAtLeast}.
   *
   * <p>With {@code @Scheduled} on Spring Boot's scheduler, the method gets its own thread, {@code
   * lockmgr-job-N}, which follows the settings {@code spring.task.scheduling.shutdown}.
   */
  String holdAtLeast() default "";

  /** See {@link LockRequest#holdAtMost}. */
  String holdAtMost() default "";

  /** See {@link LockRequest#lockDelay}. */
  String lockDelay() default "";

  /** See {@link LockRequest#priority}. */
  int priority() default 0;

  /** See {@link LockRequest#recordResult}. */
  boolean recordResult() default false;

  /** Whether a call enters the lock if a caller on its thread holds it, instead of failing. */
  boolean reentrant() default false;

  /**
   * Whether the lock protects database work, which the method must then begin and end itself. A
   * call fails with {@code INVALID}, before it takes the lock, if the method would work in a
   * caller's transaction that may write, or with an {@code EntityManager} that has entities or
   * belongs to a web request, or if a name is derived from an entity that has an id. Set this to
   * false only if the lock protects something else, such as a file or a remote service.
   *
   * <p>A call passes in a read-only transaction without entities, which only Hibernate reports. It
   * also passes if it re-acquires a lock that is held around the transaction, if it suspends that
   * transaction, or if that involves only Kafka. An entity has {@code @Id} or {@code @EmbeddedId},
   * and passes while its id is null or 0, or its {@code @Version} is null.
   *
   * <p>After a known loss, a writing transaction that begins on the method's thread rolls back,
   * unless it begins while another is suspended, or updates Spring Batch's job repository. That
   * also holds in the blocks of a client that is a bean, and under a {@link
   * LockRequest#threadBound} lock. Only transaction managers that are beans are checked. Before a
   * statement outside their transactions, call {@code CurrentLock.get().throwIfLost()}.
   */
  boolean protectsDatabase() default true;
}
