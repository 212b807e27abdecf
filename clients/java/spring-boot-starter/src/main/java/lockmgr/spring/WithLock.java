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
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface WithLock {
  /**
   * The names of the locks, such as <code>"order/#{#id}"</code>. A part in braces is an expression
   * over the parameters. If it is null or empty, the call fails with {@code INVALID}. A collection
   * gives one name for each element.
   */
  String[] value();

  /**
   * See {@link LockRequest#waitAtMost}. The default is 0 with {@link #skipIfBusy} or {@link
   * #holdAtLeast}. Otherwise it is the property {@code lockmgr.wait-at-most}, and without that
   * there is no timeout.
   */
  String waitAtMost() default "";

  /** Whether a {@code void} method is skipped if its lock is busy. Other failures still throw. */
  boolean skipIfBusy() default false;

  /** Whether the locks are held together with other shared holders. */
  boolean shared() default false;

  /** Makes each lock a semaphore with this total number of permits. */
  String limit() default "";

  /** How many permits of the {@link #limit} a call takes. */
  int permits() default 1;

  /** See {@link LockRequest#holdAtLeast}. */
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
   */
  boolean protectsDatabase() default true;
}
