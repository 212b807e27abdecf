package lockmgr;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import lockmgr.v1.Lock.RunResult;

/**
 * How the work under a grant has ended (G7 of PROTOCOL.md). Noting that needs no memory, so it also
 * works after an {@link OutOfMemoryError}.
 */
final class BlockResult {
  private static final int ERROR_TYPE_BYTES_MAX = 128;

  private boolean hasEnded;

  /** Whether a part of the work has ended unseen, or may still run. */
  private boolean isUnknown;

  /** Null after a success. */
  private Class<?> errorType;

  /**
   * Keeps the result of the block that made the grant. An entry that fails after that block has
   * returned replaces the success, because the block cannot have handled this failure.
   *
   * @param failure the type of the failure, or null
   * @param isKnown whether all work of the entry is known to have ended
   */
  synchronized void note(boolean hasMadeGrant, Class<?> failure, boolean isKnown) {
    hasEnded |= hasMadeGrant;
    if (hasEnded && errorType == null && !isUnknown) {
      errorType = failure;
      isUnknown = failure == null && !isKnown;
    }
  }

  /** Returns null unless the block has ended in a known way. */
  synchronized RunResult message() {
    if (!hasEnded || isUnknown) {
      return null;
    }
    if (errorType == null) {
      return RunResult.newBuilder().setReturned(true).build();
    }
    // The encoder stops before a character that does not fit.
    var name = CharBuffer.wrap(errorType.getName());
    UTF_8.newEncoder().encode(name, ByteBuffer.allocate(ERROR_TYPE_BYTES_MAX), true);
    return RunResult.newBuilder().setErrorType(name.flip().toString()).build();
  }
}
