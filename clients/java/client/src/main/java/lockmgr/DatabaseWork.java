package lockmgr;

import java.util.function.BooleanSupplier;

/**
 * Refuses a lock that would begin inside Spring's database work. The work under it would read
 * before the lock or commit after the release, and lose updates. This is the only such check, for
 * {@code @WithLock}, the lock registry and the blocks of a client that is a bean. Programs must not
 * use this class.
 *
 * @hidden
 */
public final class DatabaseWork {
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

  private DatabaseWork() {}

  /** Makes {@code withLock} and {@code callWithLock} of this client check their requests. */
  public static void checkBlocksOf(LockClient client) {
    if (client instanceof Client own) {
      own.checksDatabaseWork = true;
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
