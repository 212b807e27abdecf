// The public API of the SDK. Start with `connect`.

export type {
  Assignment,
  Attempt,
  Client,
  DetachedGrant,
  Ended,
  Held,
  Leadership,
  Lock,
  LockState,
} from "./api/interface.ts";
export type { HoldEnded, Observation, Observer, RequestEnded, RequestOutcome } from "./api/observations.ts";
export type {
  AskOptions,
  ConnectOptions,
  DetachedOptions,
  DetachOptions,
  ElectOptions,
  EnclosingLock,
  ForceOptions,
  GrantOptions,
  LeaseFilter,
  LimitOptions,
  ListFilter,
  LockOptions,
  Logger,
  ManyOptions,
  Metadata,
  ModeOptions,
  Queued,
  TaskId,
  TlsOptions,
  TryOptions,
  Wanted,
  WatchFilter,
  WatchOptions,
  WithLockOptions,
  YieldOptions,
} from "./api/options.ts";
export type {
  Blocker,
  BlockingDelay,
  Delay,
  Demand,
  Ending,
  EventKind,
  Holder,
  Leader,
  LeaseInfo,
  LockEvent,
  LockInfo,
  Mode,
  Party,
  Verdict,
  Wait,
  WaiterInfo,
  WaitGraph,
  YieldAsked,
  Yielding,
} from "./api/views.ts";
export { connect, createClient } from "./connect.ts";
export { LockError, type LockErrorCode, type LockErrorDetails, type LossReason } from "./errors.cts";
export { type HistogramMeter, type MetricsOptions, openTelemetryObserver } from "./metrics.ts";
export { acquireTicket, releaseTicket } from "./tickets.ts";
