// Examples of requests and responses of the native interface over HTTP, for the OpenAPI document.

/** A request and its response. `parameters` are those in the path and the query. */
export interface Examples {
  readonly parameters?: Readonly<Record<string, string | number>>;
  readonly body?: object;
  readonly response?: object;
}

const holder = {
  owner: "billing-1",
  lease_id: 7,
  token: 42,
  granted_at_ms: 1_767_225_600_000,
  remaining_ms: 8_400,
  ttl_ms: 10_000,
  mode: "exclusive",
  permits: 0,
  metadata: "host=billing-1 pid=4711",
  context: "",
  lock_delay_ms: 5_000,
};
const lock = { name: "invoices/2026", holders: [holder], delays: [], queue_length: 2, limit: 0 };
const granted = { granted: { token: 42, lease_id: 7, ttl_ms: 10_000, usable_ms: 9_850 } };
const wait = {
  waiter: { lease_id: 8, context: "", owner: "billing-2" },
  lock: "invoices/2026",
  blocker: { lease_id: 7, context: "", owner: "billing-1" },
  blocker_holds: true,
};
const waiter = {
  request: "q7mZ0d0pVb3xkYQhY4mC1w2e",
  owner: "billing-2",
  lease_id: 8,
  context: "",
  demands: [{ lock: "invoices/2026", mode: "exclusive", permits: 0, limit: 0 }],
  priority: 0,
  metadata: "",
  asked_at_ms: 1_767_225_600_500,
  position: 1,
  estimate_ms: 1_600,
};
const leader = {
  node_id: "node-1",
  region_id: "default",
  role: "leader",
  address: "",
  match_index: 1_234,
  lag: 0,
  version: "1.2.3+1a2b3c4d",
};
const learner = { ...leader, node_id: "node-2", role: "learner", address: "10.0.0.2:9091", last_contact_ms: 12 };
const name = "invoices/2026";
const ticket = "lmt1rgvsnp0zxWMAAAAAAAAACZD-njCQKbT0BVyqZLU9";
const held = { lease_id: 7, token: 42 };

/** The response if the lock is held and the request does not wait. */
export const heldExample = {
  code: 9,
  message:
    'lock "invoices/2026" is held by "billing-1" since 2026-01-01T00:00:00.000Z (fencing token 42); ' +
    "its lease expires in 8400 ms unless renewed; 2 requests are waiting for it",
  reason: "held",
  held: { lock: "invoices/2026", holder, queue_length: 2 },
};

/** The response if the request keeps waiting. */
export const queuedExample = {
  queued: { position: 3, obstacle: { lock: "invoices/2026", holder, queue_length: 2 } },
  request_id: "nightly-run-17",
};

/** By verb and path. */
export const examples: Readonly<Record<string, Examples>> = {
  "POST /v1/leases": {
    body: { owner: "billing-1", ttl_ms: 10_000, metadata: "host=billing-1 pid=4711" },
    response: { lease_id: 7, ttl_ms: 10_000, usable_ms: 9_850 },
  },
  "POST /v1/leases/{lease_id}:renew": {
    parameters: { lease_id: 7 },
    body: {},
    response: { ttl_ms: 10_000, usable_ms: 9_850 },
  },
  "POST /v1/leases/{lease_id}:setTtl": {
    parameters: { lease_id: 7 },
    body: { ttl_ms: 10_000 },
    response: { ttl_ms: 10_000, usable_ms: 9_850 },
  },
  "DELETE /v1/leases/{lease_id}": { parameters: { lease_id: 7 }, response: { locks: 1 } },
  "POST /v1/locks/{name}:detach": { parameters: { name }, body: { ...held, ttl_ms: 3_600_000 }, response: { ticket } },
  "POST /v1/locks/{name}:takeOver": { parameters: { name }, body: { ticket, lease_id: 7 }, response: granted },
  "POST /v1/locks:takeOver": { body: { ticket, demands: [{ lock: name }], lease_id: 7 }, response: granted },
  "POST /v1/tickets:release": { body: { ticket }, response: {} },
  "GET /v1/leases": {
    parameters: { owner: "billing-1" },
    response: {
      leases: [
        {
          lease_id: 7,
          owner: "billing-1",
          ttl_ms: 10_000,
          remaining_ms: 8_400,
          metadata: "host=billing-1 pid=4711",
          locks: 1,
          waiting: 0,
        },
      ],
      next_page_token: "",
    },
  },
  "POST /v1/locks/{name}:acquire": {
    parameters: { name },
    body: { owner: "billing-1", lease_id: 7, wait_ms: 30_000, lock_delay_ms: 5_000, request_id: "nightly-run-17" },
    response: granted,
  },
  "POST /v1/locks:acquire": {
    body: {
      demands: [
        { lock: "invoices/2026", mode: "exclusive" },
        { lock: "printers", mode: "semaphore", permits: 1, limit: 4 },
      ],
      owner: "billing-1",
      lease_id: 7,
    },
    response: granted,
  },
  "POST /v1/locks/{name}:release": { parameters: { name }, body: held, response: { how: "released" } },
  "POST /v1/requests/{request_id}:cancel": {
    parameters: { request_id: "nightly-run-17" },
    body: { lease_id: 7 },
    response: { token: 0 },
  },
  "GET /v1/locks/{name}:verify": { parameters: { name, token: 42 }, response: { current: true, holder } },
  "GET /v1/locks/{name}": { parameters: { name }, response: { lock } },
  "GET /v1/locks": { parameters: { prefix: "invoices/" }, response: { locks: [lock], next_page_token: "" } },
  "GET /v1/locks/{name}/waiters": {
    parameters: { name },
    response: {
      waiters: [waiter],
      next_page_token: "",
      total: 1,
    },
  },
  "GET /v1/events": {
    parameters: { prefix: "invoices/" },
    response: {
      events: [
        {
          revision: 1_234,
          kind: "granted",
          lock: "invoices/2026",
          owner: "billing-1",
          lease_id: 7,
          token: 42,
          text: "host=billing-1 pid=4711",
          span_ms: 0,
          at_ms: 1_767_225_600_000,
          queue_length: 2,
        },
      ],
      revision: 1_234,
    },
  },
  "POST /v1/locks/{name}:proclaim": {
    parameters: { name },
    body: { ...held, metadata: "50 % done" },
    response: {},
  },
  "POST /v1/locks/{name}:yield": {
    parameters: { name },
    body: { reason: "a hotfix must go out", grace_ms: 5_000, force: true },
    response: { tokens: [42] },
  },
  "POST /v1/locks/{name}:forceRelease": {
    parameters: { name },
    body: { reason: "the host has crashed", token: 42 },
    response: { tokens: [42] },
  },
  "GET /v1/waits": { parameters: { limit: 100 }, response: { waits: [wait], complete: true } },
  "GET /v1/queues": {
    parameters: { prefix: "invoices/", order: "waiting_time" },
    response: {
      queues: [
        {
          lock: name,
          length: 2,
          asked_at_ms: 1_767_225_600_500,
          waited_ms: 1_100,
          holders: 1,
          owner: "billing-1",
          ...held,
          granted_at_ms: 1_767_225_600_000,
          stalled_ms: 1_100,
        },
      ],
      total: 1,
      complete: true,
    },
  },
  "GET /v1/waiters": {
    parameters: { lease_id: 8 },
    response: { waiters: [waiter], next_page_token: "", total: 1 },
  },
  "GET /v1/deadlocks": {
    response: {
      events: [
        {
          revision: 1_235,
          kind: "deadlock",
          lock: "printers",
          owner: "billing-1",
          lease_id: 7,
          token: 0,
          text: "",
          span_ms: 0,
          queue_length: 0,
          principal: "",
          at_ms: 1_767_225_601_000,
          deadlock: { cycle: [{ ...wait, waiter: wait.blocker, lock: "printers", blocker: wait.waiter }, wait] },
        },
      ],
    },
  },
  "POST /v1/elections/{name}:campaign": {
    parameters: { name: "scheduler" },
    body: { owner: "billing-1", lease_id: 7, value: "10.0.0.1:8080", wait_ms: 30_000, request_id: "campaign-1" },
    response: granted,
  },
  "POST /v1/elections/{name}:proclaim": {
    parameters: { name: "scheduler" },
    body: { ...held, value: "10.0.0.1:8081" },
    response: {},
  },
  "GET /v1/elections/{name}:observe": {
    parameters: { name: "scheduler" },
    response: { leader: { owner: "billing-1", lease_id: 7, token: 42, value: "10.0.0.1:8080" }, revision: 1_234 },
  },
  "POST /v1/elections/{name}:resign": { parameters: { name: "scheduler" }, body: held, response: {} },
  "GET /v1/cluster": {
    response: {
      node: {
        node_id: "node-1",
        region_id: "default",
        version: "1.2.3+1a2b3c4d",
        uptime_ms: 81_000,
        term: 3,
        data_bytes: 1_048_576,
        disk_used_percent: 41,
        disk_low: false,
      },
      leader: "node-1",
      members: [leader, { ...learner, role: "follower" }],
      links: [{ node_id: "node-2", region_id: "default", connected: true, round_trip_ms: 0.4 }],
      health: { warnings: [] },
    },
  },
  "GET /v1/usage": {
    response: {
      principal: "billing",
      principals: [
        { principal: "billing", leases: 2, locks: 3, waiting: 1, bytes: 4_096, limits: { locks: 100 }, full: false },
      ],
      table_bytes: 81_920,
      table_bytes_max: 268_435_456,
      table_full: false,
    },
  },
  "GET /v1/history": {
    parameters: { lock: name },
    response: {
      records: [
        {
          lock: name,
          mode: "exclusive",
          owner: "billing-1",
          principal: "",
          began_at_ms: 1_767_225_600_000,
          ended_at_ms: 1_767_225_660_000,
          waited_ms: 0,
          hold: { token: 42, how: "released", forced_by: "", reason: "" },
        },
      ],
      gaps: [{ kind: "not_kept", since_ms: 0, until_ms: 1_767_139_200_000 }],
      next_page_token: "",
      node_id: "node-1",
    },
  },
  "GET /v1/ranking": {
    parameters: { since_ms: 1_767_225_600_000, order: "refusals" },
    response: {
      locks: [{ lock: name, waited_ms: 1_100, refusals: 3, losses: 0 }],
      gaps: [],
      next_page_token: "",
      node_id: "node-1",
      since_ms: 1_767_225_600_000,
      until_ms: 1_767_229_199_999,
    },
  },
  "POST /v1/log-level": {
    body: { level: "debug" },
    response: { node_id: "node-1", level: "debug", previous_level: "info" },
  },
  "GET /v1/members": { response: { members: [leader, learner] } },
  "POST /v1/members": {
    body: { node_id: "node-2", address: "10.0.0.2:9091" },
    response: { members: [leader, learner] },
  },
  "POST /v1/leader:transfer": { body: { node_id: "node-1" }, response: { members: [leader] } },
  "DELETE /v1/members/{node_id}": { parameters: { node_id: "node-2" }, response: { members: [leader] } },
};
