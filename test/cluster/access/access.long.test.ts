// Access rights in a cluster of two regions with one node each. One of the nodes is a follower in another region than
// the leader, and every call is sent to both.

import { credentials, Client as GrpcClient, status } from "@grpc/grpc-js";
import * as assert from "uvu/assert";
import type { SessionClient } from "../../server/transport/api/v1/session-client.ts";
import { at, type Cluster, withLogsOnFailure } from "../../support/nodes/cluster.ts";
import { suite } from "../../support/suite.ts";
import { channelOptions, codeOf, health } from "../clients/clients.ts";
import { ticketCalls } from "../clients/tickets.ts";
import {
  type Decision,
  inSession,
  methodNames,
  overGrpc,
  overHttp,
  type Row,
  routesOf,
  rows,
  sessionFieldOf,
  sessionFields,
} from "./access-calls.ts";
import { authorizationOf, type Client, clientOf, openSessionOf, startWithAccess } from "./access-clients.ts";

/** The rights of each principal, which includes those of the ones before it. */
const principals = {
  nobody: {},
  viewer: { see: ["own/"] },
  worker: { hold: ["own/"] },
  manager: { manage: ["own/"] },
  operator: { manage: [""] },
};
type Name = keyof typeof principals;
const names = Object.keys(principals) as Name[];
/** The first principal that may send a call for a lock in `own/`. */
const firstWith: Readonly<Record<Row["need"], Name>> = {
  proof: "nobody",
  some: "viewer",
  see: "viewer",
  hold: "worker",
  manage: "manager",
  all: "operator",
};

function expected(name: string, { need }: Row, prefix: string): Decision {
  const rank = names.indexOf(name as Name);
  if (rank === -1) return "unauthenticated";
  const isOfLock = need === "see" || need === "hold" || need === "manage";
  const first = isOfLock && prefix !== "own/" ? "operator" : firstWith[need];
  return rank >= names.indexOf(first) ? "allowed" : "forbidden";
}

let spentTicket = "";

const test = suite<{ cluster: Cluster }>("cluster/access");
test.before(async (context) => {
  context.cluster = await startWithAccess(principals);
  const { acquire, detach, release } = ticketCalls(at(context.cluster.sites, 0), authorizationOf("operator"));
  const detached = await detach("job", await acquire("job"));
  assert.is((await release(detached)).status, 200);
  spentTicket = detached.ticket ?? "";
});
test.after(async ({ cluster }) => void (await cluster?.stop()));

test("the table has every call of every service, and every message of a session", () => {
  const calls = new Set(rows.map(({ call }) => call));
  assert.equal(
    methodNames.filter((name) => !calls.has(name)),
    ["lockmgr.v1.LockService/Session"],
  );
  const sent = new Set(rows.map(sessionFieldOf));
  assert.equal(
    [...sessionFields.values()].filter((field) => !sent.has(field)),
    ["hello", "ping", "pong"],
  );
});

/** Sends all calls of the table in every possible way, and returns what is decided otherwise than expected. */
async function surprises(client: Client, session: SessionClient | null): Promise<string[]> {
  const { name, site, stub } = client;
  const decisions: (readonly [Row, string, string, Promise<Decision>])[] = [];
  // Without any right, the name of the lock does not matter.
  const prefixes = session === null ? ["own/"] : ["own/", "other/"];
  for (const row of rows) {
    for (const prefix of prefixes) {
      const request = { row, json: row.request(`${prefix}${name}`, site, spentTicket) };
      const add = (way: string, decision: Promise<Decision>) =>
        decisions.push([
          row,
          prefix,
          way,
          decision.catch((error: Error): Decision => `unexpected: ${error.cause ?? error}`),
        ]);
      add("gRPC", overGrpc(stub, request));
      for (const route of routesOf(row)) add("HTTP", overHttp(site, route, request, authorizationOf(name)));
      const field = sessionFieldOf(row);
      if (session !== null && field !== undefined) add("session", inSession(session, field, request));
    }
  }
  const found: string[] = [];
  for (const [row, prefix, way, decision] of decisions) {
    const [actual, wanted] = [await decision, expected(name, row, prefix)];
    if (actual !== wanted) found.push(`${way}: ${row.call} of "${name}" for ${prefix} is ${actual}, not ${wanted}`);
  }
  return found;
}

test("each call needs its right for the lock, in every interface and on every node", ({ cluster }) =>
  withLogsOnFailure(cluster, async () => {
    for (const site of cluster.sites) {
      for (const name of names) {
        const client = clientOf(site, name);
        const session = name === "nobody" ? null : await openSessionOf(client);
        assert.equal(await surprises(client, session), []);
        session?.stream.cancel();
        client.stub.close();
      }
    }
  }));

test("a client without a token, or with an unknown one, can call nothing", async ({ cluster }) => {
  for (const site of cluster.sites) {
    for (const name of ["", "stranger"]) {
      const client = clientOf(site, name);
      assert.equal(await surprises(client, null), []);
      assert.is(codeOf(await openSessionOf(client).catch((error: unknown) => error)), status.UNAUTHENTICATED);
      client.stub.close();
    }
  }
});

test("health checks need no token", async ({ cluster }) => {
  for (const { grpc, http } of cluster.sites) {
    for (const path of ["/healthz", "/readyz"]) assert.is((await fetch(`${http}${path}`)).status, 200);
    for (const path of ["/metrics", "/v1/activity"]) assert.is((await fetch(`${http}${path}`)).status, 401);
    const client = new GrpcClient(grpc, credentials.createInsecure(), channelOptions);
    assert.is(await health(client), "0801");
    client.close();
  }
});

test.run();
