package lockmgr;

import java.lang.StackWalker.StackFrame;
import java.util.Set;

/**
 * Tells the code of a holder from other jobs on its thread. A thread that joins a ForkJoinTask, or
 * joins or completes a future, runs the tasks and stages of whoever has queued them. They see its
 * thread-locals, so only the stack shows that they are not the holder.
 */
final class CallStack {
  private static final StackWalker WALKER = StackWalker.getInstance();

  /** The last one resumes every coroutine of Kotlin. */
  private static final Set<String> RUNNERS =
      Set.of(
          "java.util.concurrent.ForkJoinTask",
          "java.util.concurrent.FutureTask",
          "kotlin.coroutines.jvm.internal.BaseContinuationImpl");

  private CallStack() {}

  /** Whether no other job has begun on this thread since its innermost {@link Scope}. */
  static boolean isInJobOfScope() {
    return WALKER.walk(
        frames -> frames.takeWhile(frame -> !runsJob(frame)).anyMatch(CallStack::runsScope));
  }

  /** Returns a number that is constant in one job, and greater in each job that runs inside it. */
  static long jobDepth() {
    return WALKER.walk(frames -> frames.filter(CallStack::runsJob).count());
  }

  private static boolean runsJob(StackFrame frame) {
    return RUNNERS.contains(frame.getClassName())
        || frame.getClassName().startsWith("java.util.concurrent.CompletableFuture$");
  }

  private static boolean runsScope(StackFrame frame) {
    return frame.getClassName().equals(Scope.class.getName())
        && frame.getMethodName().equals("run");
  }
}
