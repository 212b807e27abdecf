package lockmgr;

import static lockmgr.GrantState.Phase.CANCELLING;
import static lockmgr.GrantState.Phase.DETACHED;
import static lockmgr.GrantState.Phase.ENDED;
import static lockmgr.GrantState.Phase.HELD;
import static lockmgr.GrantState.Phase.LOST;
import static lockmgr.GrantState.Phase.OVERTAKEN;
import static lockmgr.GrantState.Phase.RELEASING;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The state of a {@link Grant}, and what each event does to it. A lost lock is released too, and
 * keeps its first loss. All states exist in advance, so a transition needs no memory.
 */
record GrantState(Phase phase, Loss loss) {
  enum Phase {
    HELD,
    /** The program must stop, and has not released the lock yet. */
    LOST,
    /** Is lost, and closing has prevented its block from running (E3). */
    OVERTAKEN,
    /** The program has released the lock, but the service may still have the grant. */
    RELEASING,
    /** Is releasing while the program goes on, so only the listeners can learn of a loss. */
    DETACHED,
    /** Is releasing after a block that never ran, so it must leave no minimum hold. */
    CANCELLING,
    ENDED
  }

  // What each event does to a lock. It has no effect in the other phases.
  static final Map<Phase, Phase> ON_LOSS = Map.of(HELD, LOST);
  static final Map<Phase, Phase> ON_OVERTAKE = Map.of(LOST, OVERTAKEN);
  static final Map<Phase, Phase> ON_RELEASE =
      Map.of(HELD, RELEASING, LOST, RELEASING, OVERTAKEN, CANCELLING);
  static final Map<Phase, Phase> ON_DETACH =
      Map.of(HELD, DETACHED, LOST, DETACHED, OVERTAKEN, CANCELLING);
  static final Map<Phase, Phase> ON_LATE_LOSS = Map.of(DETACHED, DETACHED);

  /** A lost lock stays lost, because the program's own release must still report the loss. */
  static final Map<Phase, Phase> ON_END =
      Map.of(RELEASING, ENDED, DETACHED, ENDED, CANCELLING, ENDED);

  static final Map<Phase, Phase> ON_CANCEL =
      Map.of(HELD, ENDED, LOST, ENDED, OVERTAKEN, ENDED, CANCELLING, ENDED);

  /** Why a lock is lost, in more detail than the program's {@link LossReason}. */
  enum Loss {
    NONE(null),
    EXPIRED(LossReason.EXPIRED),
    UNREACHABLE(LossReason.UNREACHABLE),
    REVOKED(LossReason.REVOKED),
    FORCED(LossReason.FORCED),
    CLOSED(LossReason.CLOSED),
    HELD_TOO_LONG(LossReason.EXPIRED),
    MISSING(LossReason.FORCED),
    /** The service may still have the grant. Its release names no lock, so it needs no right. */
    UNVERIFIABLE(LossReason.FORCED);

    private static final List<Loss> BY_REASON =
        Stream.of(LossReason.values()).map(reason -> valueOf(reason.name())).toList();

    final Optional<LossReason> reason;

    Loss(LossReason reason) {
      this.reason = Optional.ofNullable(reason);
    }

    static Loss of(LossReason reason) {
      return reason == null ? NONE : BY_REASON.get(reason.ordinal());
    }
  }

  private static final List<List<GrantState>> ALL =
      Stream.of(Phase.values())
          .map(phase -> Stream.of(Loss.values()).map(loss -> new GrantState(phase, loss)).toList())
          .toList();

  static final GrantState GRANTED = of(HELD, Loss.NONE);

  private static GrantState of(Phase phase, Loss loss) {
    return ALL.get(phase.ordinal()).get(loss.ordinal());
  }

  /** Returns null if the event has no effect. */
  GrantState after(Map<Phase, Phase> event, Loss cause) {
    var next = event.get(phase);
    return next == null ? null : of(next, loss == Loss.NONE ? cause : loss);
  }

  boolean isHeld() {
    return phase == HELD;
  }

  /** Whether the program has let go of the lock, or will never see it. */
  boolean isReleased() {
    return !ON_RELEASE.containsKey(phase);
  }

  boolean isOvertaken() {
    return phase == OVERTAKEN || phase == CANCELLING;
  }
}
