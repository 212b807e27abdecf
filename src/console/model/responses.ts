// The responses of the HTTP API, with the fields that the console reads. proto/lockmgr/v1 specifies them.

export interface Party {
  readonly lease_id: number;
  readonly context: string;
  readonly owner: string;
}

export interface Holder extends Party {
  readonly token: number;
  /** For a request that has waited, this is when it arrived. So the console calls it the time of the request. */
  readonly granted_at_ms: number;
  readonly remaining_ms: number;
  readonly ttl_ms: number;
  readonly mode: string;
  readonly permits: number;
  readonly metadata: string;
  readonly lock_delay_ms: number;
  readonly yielding?: { readonly reason: string; readonly force: boolean };
}

export interface Lock {
  readonly name: string;
  readonly holders: readonly Holder[];
  readonly delays: readonly { readonly token: number; readonly owner: string; readonly remaining_ms: number }[];
  readonly queue_length: number;
  readonly limit: number;
}

export interface LockPage {
  readonly locks: readonly Lock[];
  readonly next_page_token: string;
}

export interface Waiter extends Party {
  readonly request: string;
  readonly demands: readonly { readonly lock: string; readonly mode: string }[];
  readonly priority: number;
  readonly asked_at_ms: number;
  readonly position: number;
  readonly estimate_ms?: number;
}

export interface WaiterPage {
  readonly waiters: readonly Waiter[];
  readonly next_page_token: string;
  readonly total: number;
}

/** A lock that has waiters, with its oldest holder. */
export interface Queue {
  readonly lock: string;
  readonly length: number;
  readonly waited_ms: number;
  readonly holders: number;
  readonly owner: string;
  readonly lease_id: number;
  readonly granted_at_ms: number;
  readonly stalled_ms: number;
}

export interface Queues {
  readonly queues: readonly Queue[];
  readonly total: number;
  readonly complete: boolean;
}

export interface Wait {
  readonly waiter: Party;
  readonly lock: string;
  readonly blocker: Party;
  readonly blocker_holds: boolean;
}

export interface Waits {
  readonly waits: readonly Wait[];
  readonly complete: boolean;
}

export interface Lease {
  readonly lease_id: number;
  readonly owner: string;
  readonly ttl_ms: number;
  readonly remaining_ms: number;
  readonly metadata: string;
  readonly locks: number;
  readonly waiting: number;
}

export interface LeasePage {
  readonly leases: readonly Lease[];
  readonly next_page_token: string;
}

export interface LockEvent {
  readonly revision: number;
  readonly kind: string;
  readonly lock: string;
  readonly owner: string;
  readonly lease_id: number;
  readonly token: number;
  readonly text: string;
  readonly principal: string;
  readonly at_ms: number;
  /** The first edge is the one that was refused. */
  readonly deadlock?: { readonly cycle: readonly Wait[] };
}

export interface Member {
  readonly node_id: string;
  readonly region_id: string;
  readonly role: string;
  readonly lag: number;
  readonly last_contact_ms?: number;
  readonly version: string;
}

export interface Cluster {
  readonly node: {
    readonly node_id: string;
    readonly region_id: string;
    readonly version: string;
    readonly uptime_ms: number;
    readonly term: number;
    readonly data_bytes: number;
    readonly disk_used_percent: number;
    readonly disk_low: boolean;
  };
  readonly leader: string;
  /** Empty without a leader. */
  readonly members: readonly Member[];
  readonly links: readonly {
    readonly node_id: string;
    readonly region_id: string;
    readonly connected: boolean;
    readonly round_trip_ms?: number;
  }[];
}

export interface Status {
  readonly stats: { readonly leases: number; readonly locks: number };
}

export interface Sample {
  readonly atMs: number;
  readonly requests: number;
  readonly errors: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface Activity {
  readonly intervalMs: number;
  readonly samples: readonly Sample[];
}
