package lockmgr;

/** Why a lock was lost. */
public enum LossReason {
  /**
   * The lease was not renewed in time, for example because the process was stopped. Or the lock has
   * reached its {@link LockRequest#holdAtMost}.
   */
  EXPIRED,
  /** No renewal reached the service, or it rejected the credentials. */
  UNREACHABLE,
  /** An operator has ended the lease, or the service is another cluster now. */
  REVOKED,
  /**
   * An operator has taken the lock away, another request has released it, or the service has lost
   * it with its data.
   */
  FORCED,
  /** The client was closed. */
  CLOSED
}
