// The schema of the response to `GET /v1/activity`, which has no message in the .proto files.

import type { JsonSchema } from "../transport/api/http/openapi.ts";

const object = (properties: Readonly<Record<string, JsonSchema>>): JsonSchema => ({
  type: "object",
  properties,
  required: Object.keys(properties),
});

const sample = object({
  atMs: { type: "integer", description: "The end of the interval, in milliseconds since 1970." },
  requests: { type: "integer", description: "The requests to this node that have ended in the interval." },
  errors: {
    type: "integer",
    description: "How many of them have failed because of the service or a limit, or were denied access.",
  },
  p50Ms: { type: "number", description: "Their median latency, without waiting for locks. 0 without requests." },
  p99Ms: { type: "number", description: "The 99th percentile of their latency." },
  timedOutWaits: {
    type: "integer",
    description: "The waits for locks that have timed out, in the whole cluster. Some may count in the next interval.",
  },
});

export const activitySchema = object({
  intervalMs: { type: "integer", description: "The time between two samples." },
  samples: { type: "array", items: sample, description: "The oldest sample comes first." },
});
