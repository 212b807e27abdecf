// With their defaults, proxies end a call that is silent for a minute. The settings of deploy/proxies must
// not. The calls run at the same time, through both proxies.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { on } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { type BackUpResponse, LockServiceClient } from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { LockServiceClient as LeasedClient } from "../../../src/transport/generated/lowkey/v1/lock.ts";
import {
  acquire,
  acquireRequest,
  beginToWait,
  granted,
  openLease,
  release,
  under,
} from "../../cluster/clients/native-calls.ts";
import { openSession } from "../../server/transport/api/v1/session-client.ts";
import { findOrInstall, haproxy, nginx } from "../../support/debian.ts";
import { skippedWithout } from "../../support/needs.ts";
import { at } from "../../support/nodes/cluster.ts";
import { suite } from "../../support/suite.ts";
import { channelTo, type Deployment, type ReverseProxy, sendHttp, untilEvent, withDeployment } from "./deployment.ts";

const silenceMs = 70_000;
const backupBytesPerMs = 80;

const test = suite("interop/proxies: timeouts");

const lack = (await findOrInstall(nginx)).reason || (await findOrInstall(haproxy)).reason;
const withProxies = skippedWithout(lack, test);

withProxies(
  "long waits, silent streams and a slow backup outlast the default timeouts of nginx and HAProxy",
  async () => {
    const reason = await withDeployment(async (deployment) => {
      // Both proxies may choose the same node, which makes one backup at a time.
      let backups = Promise.resolve();
      await Promise.all(
        deployment.proxies.map(async (proxy) => {
          const stub = new LockServiceClient(...channelTo(proxy, deployment));
          const leased = new LeasedClient(...channelTo(proxy, deployment));
          backups = backups.then(() => backUpSlowly(stub, deployment));
          try {
            await Promise.all([waitLong(stub, proxy, deployment), beatRarely(stub, leased), backups]);
          } catch (error) {
            throw new Error(`${proxy.name}: ${(error as Error).stack}`);
          } finally {
            stub.close();
            leased.close();
          }
        }),
      );
    });
    assert.equal(reason, null);
  },
);

/** A unary call, a session and a stream of events wait for one release. An HTTP request gets its response earlier. */
async function waitLong(stub: LockServiceClient, proxy: ReverseProxy, deployment: Deployment): Promise<void> {
  const lock = proxy.name;
  const [holder, waiter, late] = [await openLease(stub), await openLease(stub), await openLease(stub)];
  const { token } = granted(await acquire(stub, acquireRequest([lock], { under: under(holder) })));
  const waiting = beginToWait(stub, acquireRequest([lock], { under: under(waiter), priority: 9 }));
  const events = await sendHttp(proxy, deployment, { path: `/v1/events?lock=${lock}` });
  const session = openSession(stub);
  await session.ask({ $case: "hello", value: { leaseId: holder, open: undefined, afterRevision: 0n } }, "welcome");
  const body = { owner: "client", lease_id: Number(late), wait_ms: 600_000 };
  const overHttp = sendHttp(proxy, deployment, { path: `/v1/locks/${lock}:acquire`, body });
  const [response] = await Promise.all([overHttp, pause(silenceMs)]);
  assert.equal(response.resume().statusCode, 202);
  await release(stub, holder, token);
  granted(await waiting);
  await untilEvent(events, '"kind":"released"');
  await session.ask({ $case: "check", value: { lock } }, "checked");
  session.stream.end();
}

async function beatRarely(stub: LockServiceClient, leased: LeasedClient): Promise<void> {
  const leaseId = await openLease(stub);
  const stream = leased.heartbeat();
  const responses = on(stream, "data");
  for (const pauseMs of [0, silenceMs]) {
    await pause(pauseMs);
    stream.write({ leaseId });
    assert.equal((await responses.next()).value?.[0].leaseId, leaseId);
  }
  stream.end();
}

/** Goes directly to a node: nginx opens a connection for each call, and so many TLS handshakes at once can time out. */
async function addLargeLocks(deployment: Deployment): Promise<void> {
  const node = new LockServiceClient(...channelTo(at(deployment.cluster.sites, 0), deployment));
  try {
    const lease = under(await openLease(node));
    const fill = () => {
      const metadata = randomBytes(3_000).toString("base64");
      return acquire(node, acquireRequest([metadata.slice(0, 24)], { under: lease, metadata }));
    };
    for (let round = 0; round < 10; round += 1) await Promise.all(Array.from({ length: 100 }, fill));
  } finally {
    node.close();
  }
}

/** The stream throws unless it ends with OK. */
async function backUpSlowly(stub: LockServiceClient, deployment: Deployment): Promise<void> {
  await addLargeLocks(deployment);
  let bytes = 0;
  for await (const { content } of stub.backUp({}) as AsyncIterable<BackUpResponse>) {
    bytes += content.length;
    await pause(content.length / backupBytesPerMs);
  }
  assert.ok(bytes > 3_000_000, `${bytes} bytes`);
}

test.run();
