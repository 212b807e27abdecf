// A cluster with an access file, and clients with tokens.

import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { credentials, InterceptingCall, type Interceptor } from "@grpc/grpc-js";
import type { Settings } from "../../../src/config/settings.ts";
import { LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { openSession, type SessionClient } from "../../server/transport/api/v1/session-client.ts";
import { type Cluster, startCluster } from "../../support/nodes/cluster.ts";
import { removeDirectory, type Site, temporaryDirectory } from "../../support/nodes/node-process.ts";
import { channelOptions } from "../clients/clients.ts";

/** A connection of a principal to a node. */
export interface Client {
  readonly name: string;
  readonly site: Site;
  readonly stub: LockServiceClient;
}

/** The token of a principal is derived from its name. */
const tokenOf = (name: string): string => `token-of-${name}`;

export const hashOf = (name: string): string => `sha256:${createHash("sha256").update(tokenOf(name)).digest("hex")}`;

/** An access file with a token for each of these principals. */
export function accessFileOf(principals: Readonly<Record<string, object>>): string {
  const entries = Object.entries(principals).map(([name, rights]) => [name, { tokens: [hashOf(name)], ...rights }]);
  return JSON.stringify({ principals: Object.fromEntries(entries) });
}

/** Starts two regions with one node each, and with a token for each of these principals. */
export async function startWithAccess(
  principals: Readonly<Record<string, object>>,
  audit: Settings["audit"] = "off",
): Promise<Cluster> {
  const directory = temporaryDirectory();
  const file = join(directory, "access.json");
  writeFileSync(file, accessFileOf(principals));
  const cluster = await startCluster({ size: 1, regions: 2, env: { ACCESS_FILE: file, AUDIT: audit } });
  return {
    ...cluster,
    stop: async () => {
      await cluster.stop();
      removeDirectory(directory);
    },
  };
}

/** The headers that prove the identity of a principal. A client with the name "" has no token. */
export const authorizationOf = (name: string): Readonly<Record<string, string>> =>
  name === "" ? {} : { authorization: `Bearer ${tokenOf(name)}` };

export const clientOf = (site: Site, name: string): Client => ({ name, site, stub: stubOf(site.grpc, name) });

/** A client of the node at `address`, with the token of a principal. */
export function stubOf(address: string, name: string, proof = credentials.createInsecure()): LockServiceClient {
  const authorize: Interceptor = (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        for (const [header, value] of Object.entries(authorizationOf(name))) metadata.set(header, value);
        next(metadata, listener);
      },
    });
  return new LockServiceClient(address, proof, {
    ...channelOptions,
    interceptors: [authorize],
  });
}

/** Opens a session with this lease, or with a new one. */
export async function openSessionOf(
  { name, stub }: Pick<Client, "name" | "stub">,
  leaseId = 0n,
): Promise<SessionClient> {
  const session = openSession(stub);
  const open = { owner: name, ttlMs: 600_000n, metadata: "", requestId: "" };
  await session.ask({ $case: "hello", value: { leaseId, open, afterRevision: 0n } }, "welcome");
  return session;
}
