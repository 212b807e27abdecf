// Connecting through several endpoints, and closing.

import { once } from "node:events";
import { createConnection, createServer, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import * as assert from "uvu/assert";
import { type Client, connect } from "../../src/client/index.ts";
import { until } from "../support/nodes/cluster.ts";
import { freePort } from "../support/nodes/ports.ts";
import { patienceMs } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { type FakeService, rejection, withFake } from "./fake-service.ts";
import { patient, undisturbed } from "./time.ts";
import { codeOf } from "./with-client.ts";

const test = suite("connecting and closing");

const helloTo = (fake: FakeService) => fake.requestsOf("hello").length > 0;

/** How long closing waits for a service that does not respond. */
const closeMsMax = 3_000;

/** No process listens on this port. The connection attempt takes its full timeout while the other tests run. */
const closedPort = "127.0.0.1:9";
const timedOut = rejection(connect(closedPort, { ...patient, connectTimeoutMs: 8_000 }));

/** The same for a service with one node that accepts the connection and never opens a session, and one that is down. */
let withoutQuorum: unknown;
const withoutQuorumDone = withFake(async (fake) => {
  fake.rule = ({ $case }) => $case === "hello";
  withoutQuorum = await rejection(connect([fake.endpoint, closedPort], { ttlMs: 1_600, connectTimeoutMs: 8_000 }));
});

test("closing releases locks, ends the lease, and fails waiting calls", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, patient);
    const lock = await client.acquire("a");
    const waiting = rejection(client.acquire("a"));
    await fake.until(
      (request) => request.$case === "acquire" && request !== fake.requests.find(({ $case }) => $case === "acquire"),
    );
    await client.close();
    assert.is(codeOf(await waiting), "CLOSED");
    assert.equal([lock.state, lock.lossReason, lock.signal.aborted], ["lost", "closed", true]);
    assert.is(await lock.release(), "closed");
    assert.is(codeOf(await rejection(client.acquire("b"))), "CLOSED");
  }));

/** How many locks and leases a client releases when it closes, and how many locks stay held. */
async function releasedBy(close: (client: Client, fake: FakeService) => Promise<void>): Promise<number[]> {
  const counts: number[] = [];
  await withFake(async (fake) => {
    const client = await connect(fake.endpoint, patient);
    await client.acquire("a");
    await close(client, fake);
    counts.push(fake.requestsOf("release").length, fake.requestsOf("revokeLease").length, fake.holders.size);
  });
  return counts;
}

test("closing releases the locks and revokes the lease on the service", async () => {
  assert.equal(
    await undisturbed(closeMsMax, (within) => releasedBy((client) => within(() => client.close()))),
    [1, 1, 0],
  );
});

test("a client that is closed without a session still releases its locks if it can reconnect quickly", async () => {
  const left = await undisturbed(closeMsMax, (within) =>
    releasedBy(async (client, fake) => {
      const next = new Promise<() => void>((resolve) => {
        fake.rule = ({ $case }, _reply, proceed) => {
          if ($case === "hello") resolve(proceed);
          return $case === "hello";
        };
      });
      fake.breakStreams();
      const welcome = await next;
      await within(async () => {
        const closing = client.close();
        // The worker thread receives `close` before it handles the welcome.
        welcome();
        await closing;
      });
    }),
  );
  assert.equal(left, [1, 1, 0]);
});

test("an endpoint that does not offer the service is skipped", () =>
  withFake((one) =>
    withFake(async (other) => {
      let hellos = 0;
      for (const fake of [one, other]) {
        fake.rule = ({ $case }) => {
          if ($case !== "hello" || ++hellos > 1) return false;
          fake.breakStreams(12);
          return true;
        };
      }
      const client = await connect([one.endpoint, other.endpoint], patient);
      await client.close();
      assert.ok(helloTo(one) && helloTo(other));
    }),
  ));

test("connect retries after transient errors, and fails at once after permanent ones", () =>
  withFake(async (fake) => {
    let hellos = 0;
    fake.rule = ({ $case }) => {
      if ($case !== "hello" || ++hellos > 2) return false;
      fake.breakStreams(hellos === 1 ? 13 : 8);
      return true;
    };
    const client = await connect(fake.endpoint, patient);
    await client.close();
    assert.ok(hellos > 2);
    fake.rule = () => {
      fake.breakStreams(12);
      return true;
    };
    assert.is(codeOf(await rejection(connect(fake.endpoint, patient))), "UNSUPPORTED");
  }));

test("connect fails with UNREACHABLE after its timeout", async () => {
  const error = await timedOut;
  assert.is(codeOf(error), "UNREACHABLE");
  assert.match((error as Error).message, /^cannot connect to 127\.0\.0\.1:9: connection refused \(gave up after 8s\)$/);
});

test("connect fails at once if all endpoints refuse the connection, unless a timeout is set", async () => {
  const error = await rejection(connect([closedPort, "127.0.0.1:7"]));
  assert.is(codeOf(error), "UNREACHABLE");
  assert.match(
    (error as Error).message,
    /^cannot connect to any of 2 endpoints; last error from 127\.0\.0\.1:\d: connection refused$/,
  );
});

test("if any node responds but opens no session, the service has no quorum", async () => {
  await withoutQuorumDone;
  assert.is(codeOf(withoutQuorum), "NO_QUORUM");
  assert.match((withoutQuorum as Error).message, /responds, but has no leader or no quorum \(gave up after 8s\)$/);
});

test("with the service down an acquire fails as unreachable, not as held", () =>
  withFake(async (fake) => {
    const client = await connect(fake.endpoint, { ...patient, requestTimeoutMs: 10 * patienceMs });
    fake.stop();
    assert.is(codeOf(await rejection(client.acquire("a", { waitMs: 100 }))), "UNREACHABLE");
    // The request timeout is much longer than this.
    const late = pause(patienceMs, new Error("the call has not failed"), { ref: false });
    assert.is(codeOf(await Promise.race([rejection(client.tryAcquire("a")), late])), "UNREACHABLE");
    await client.close();
  }));

test("an endpoint that refuses the connection is skipped", () =>
  withFake(async (fake) => {
    const client = await connect([closedPort, fake.endpoint], patient);
    await client.close();
    assert.ok(helloTo(fake));
  }));

test("the connections of attempts that have lost are closed", () =>
  withFake(async (fake) => {
    const open = new Set<Socket>();
    let count = 0;
    const balancer = createServer((socket) => {
      open.add(socket.on("close", () => open.delete(socket)).on("error", () => undefined));
      if (++count <= 2) return void socket.resume();
      const node = createConnection(Number(fake.endpoint.split(":")[1]), "127.0.0.1").on("error", () => undefined);
      socket
        .on("close", () => node.destroy())
        .pipe(node)
        .pipe(socket);
    });
    const port = await freePort();
    await once(balancer.listen(port, "127.0.0.1"), "listening");
    try {
      await using _ = await connect(`127.0.0.1:${port}`, { ...patient, ttlMs: 4_000 });
      await until("only the session is open", () => open.size === 1);
    } finally {
      balancer.close();
    }
  }));

test.run();
