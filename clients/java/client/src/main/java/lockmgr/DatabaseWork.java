package lockmgr;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * Refuses a lock that would begin inside Spring's database work. The work under it would read
 * before the lock or commit after the release, and lose updates. A lock from {@code acquire} may
 * outlast its transaction, so it is checked at the commit. These are the only such checks, for
 * {@code @WithLock}, the lock registry and a client that is a bean. Programs must not use this
 * class.
 *
 * @hidden
 */
public final class DatabaseWork {
  /** Is among the synchronizations of a transaction that needs a lock until its commit. */
  public interface CommitCheck {
    /** Throws if the lock has ended. */
    void requireLock();
  }

  /** Where a checked request begins. */
  enum Position {
    OUTSIDE,
    INSIDE
  }

  /** How the program has requested the lock, which decides the words of each remedy. */
  private enum Form {
    METHOD("Move @WithLock to the method that begins", "set protectsDatabase = false"),
    BLOCK("Take the lock around", "set LockRequest.protectsDatabase(false)"),
    REGISTRY("Take the lock around", "call the registry's setProtectsDatabase(false)");

    final String move;
    final String wayOut;

    Form(String move, String wayOut) {
      this.move = move;
      this.wayOut = wayOut;
    }
  }

  private static final ThreadLocal<Set<Entry>> BOUND =
      ThreadLocal.withInitial(ConcurrentHashMap::newKeySet);

  private DatabaseWork() {}

  /** Puts this thread's transactions under a lock that has no block, until its release. */
  public static void guardThread(HeldLock lock) {
    if (lock instanceof Entry entry) {
      entry.guardedThread = BOUND.get();
      entry.guardedThread.add(entry);
    }
  }

  /**
   * Returns the locks that this thread's transactions need. A plain lock from {@code acquire} is
   * not among them, because it may have been passed to another thread.
   */
  public static List<HeldLock> locksOfThread() {
    var blocks = Scope.entries().filter(entry -> entry.protectsDatabase);
    return Stream.<HeldLock>concat(blocks, BOUND.get().stream()).toList();
  }

  /** Makes this client check its blocks, and the commits under its other locks. */
  public static void checkLocksOf(LockClient client) {
    if (client instanceof Client own) {
      own.checkDatabaseWork();
    }
  }

  /**
   * Checks a call of an annotated method, and returns the request to send for it.
   *
   * @param joinsCaller whether the method would use its caller's transaction and EntityManager
   * @param entity the type of an entity with an id from which a name is derived, or null
   */
  public static LockRequest checkMethod(
      LockClient client,
      LockRequest request,
      String method,
      BooleanSupplier joinsCaller,
      Class<?> entity) {
    return check(client, request, Form.METHOD, method, joinsCaller, entity);
  }

  /** Checks a request of the registry, which handles reentrancy itself. */
  public static void checkRegistry(LockRequest request) {
    check(null, request, Form.REGISTRY, null, () -> true, null);
  }

  /**
   * Fails the commit of this thread's transaction, inside which the registry has released a lock.
   */
  public static void checkRegistryRelease(HeldLock lock) {
    if (lock instanceof Entry entry) {
      guardCommit(entry, Form.REGISTRY);
    }
  }

  static void guardCommit(Entry entry) {
    guardCommit(entry, Form.BLOCK);
  }

  private static void guardCommit(Entry entry, Form form) {
    if (CallerState.HAS_SPRING
        && CallerState.hasWritingTransaction()
        && !CallerState.hasTransactionOfTest()) {
      CallerState.beforeCommit(() -> requireHeld(entry.grant, form));
    }
  }

  /** Asks the grant, because an enclosing lock keeps it after the release of a reentrant one. */
  private static void requireHeld(Grant grant, Form form) {
    var loss = grant.lossReason();
    if (loss.isPresent()) {
      throw grant.lostError(loss.get());
    }
    if (grant.state().isReleased()) {
      throw Checks.invalid(
          ("lock %s: it was released before the commit of its transaction, so updates could be"
                  + " lost. The transaction is rolled back. %s the transaction, and release it"
                  + " after the commit. If the lock protects no database work, %s.")
              .formatted(grant.request, form.move, form.wayOut));
    }
  }

  static LockRequest checkBlock(Client client, LockRequest request) {
    return check(client, request, Form.BLOCK, null, () -> true, null);
  }

  /**
   * A lock for something else may begin inside database work. Its request notes that, because a
   * reentrant call must not rely on it.
   */
  private static LockRequest check(
      LockClient client,
      LockRequest request,
      Form form,
      String method,
      BooleanSupplier joinsCaller,
      Class<?> entity) {
    if (CallerState.HAS_SPRING && CallerState.hasTransactionOfTest()) {
      return request.at(Position.OUTSIDE);
    }
    String problem = problemOf(form, joinsCaller, entity);
    if (problem != null && entersEnclosingLock(client, request)) {
      problem = null;
    }
    if (problem == null && CallerState.HAS_SPRING && CallerState.hasEntityManagerOfRequest()) {
      problem =
          "the lock would begin with the web request's EntityManager, which keeps entities from"
              + " before the lock, so updates could be lost. Set spring.jpa.open-in-view=false, and"
              + " load each entity by its id under the lock.";
    }
    if (problem != null && request.options.protectsDatabase) {
      throw Checks.invalid(
          "%s: %s If the lock protects no database work, %s."
              .formatted(method == null ? "lock " + request : method, problem, form.wayOut));
    }
    return request.at(problem == null ? Position.OUTSIDE : Position.INSIDE);
  }

  /** Returns null if the caller's database work does not reach into the lock. */
  private static String problemOf(Form form, BooleanSupplier joinsCaller, Class<?> entity) {
    if (CallerState.HAS_SPRING) {
      if (CallerState.hasWritingTransaction() && joinsCaller.getAsBoolean()) {
        return "the lock would begin inside a transaction. The caller's transaction ends after the"
            + " release, so updates could be lost. "
            + form.move
            + " the transaction. After a commit, as in a @TransactionalEventListener, use @Async"
            + " with @EnableAsync.";
      }
      if (!CallerState.hasEntityManagerOfRequest()
          && CallerState.hasEntities()
          && joinsCaller.getAsBoolean()) {
        return "the lock would share its caller's EntityManager, which has entities from before"
            + " the lock, so updates could be lost. "
            + form.move
            + " the caller's database work, so that the lock precedes the first read.";
      }
    }
    return entity == null
        ? null
        : "its name is derived from a "
            + entity.getSimpleName()
            + " that has an id. That entity was read before the lock, so updates could be lost."
            + " Pass the id instead, and load the entity in the method.";
  }

  private static boolean entersEnclosingLock(LockClient client, LockRequest request) {
    return client instanceof Client own
        && own.enterable(request).stream()
            .anyMatch(entry -> entry.grant.request.options.position != Position.INSIDE);
  }
}
