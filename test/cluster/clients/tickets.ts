// The calls of a hand-over, over HTTP.

import type { Site } from "../../support/nodes/node-process.ts";

interface Body {
  readonly reason?: string;
  readonly granted?: { readonly token: number; readonly lease_id: number };
  readonly ticket?: string;
}

/** A call with the same arguments is a retry. */
export function ticketCalls({ http }: Site, headers: Readonly<Record<string, string>> = {}) {
  const post = async (path: string, body: object) => {
    const response = await fetch(`${http}/v1/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
    return { status: response.status, ...((await response.json()) as Body) };
  };
  const ttl_ms = 300_000;
  return {
    acquire: (lock: string) => post(`locks/${lock}:acquire`, { owner: "producer", ttl_ms, request_id: lock }),
    detach: (lock: string, { granted }: Body, ttlMs = ttl_ms) =>
      post(`locks/${lock}:detach`, {
        lease_id: granted?.lease_id,
        token: granted?.token,
        ttl_ms: ttlMs,
        request_id: lock,
      }),
    takeOver: (lock: string, { ticket }: Body, owner = "worker") =>
      post(`locks/${lock}:takeOver`, { owner, ttl_ms, ticket, request_id: lock }),
    release: ({ ticket }: Body) => post("tickets:release", { ticket, request_id: "release" }),
  };
}
