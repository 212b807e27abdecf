// How leases are renewed, and from when their deadlines count.

import * as assert from "uvu/assert";
import { connect } from "../../src/client/index.ts";
import { suite } from "../support/suite.ts";
import { aborted, withFake } from "./fake-service.ts";
import { patient } from "./time.ts";
import { withClient } from "./with-client.ts";

const test = suite("renewing leases");

test("a renewal that succeeds after the deadline does not restore the lease", () =>
  withClient(
    async (client, fake) => {
      const lock = await client.acquire("a");
      const late: (() => void)[] = [];
      fake.rule = (request, _reply, proceed) => {
        if (request.$case !== "renew" || request.value.leaseId !== BigInt(lock.leaseId))
          return request.$case === "hello";
        late.push(proceed);
        return true;
      };
      await aborted(lock.signal);
      fake.rule = () => false;
      for (const proceed of late) proceed();
      await using next = await client.acquire("b");
      assert.is.not(next.leaseId, lock.leaseId);
      assert.equal([lock.state, lock.remainingMs], ["lost", 0]);
      // Releasing the lost lock revokes the old lease, so that others need not wait for it.
      await lock.release();
      await fake.until((request) => request.$case === "revokeLease" && request.value.leaseId === BigInt(lock.leaseId));
    },
    // The timeout of a renewal ends after the deadline.
    { ...patient, renewMs: 2_000 },
    { usableOf: () => 4_000n },
  ));

test("a deadline counts from before its renewal was sent, however late the response arrives", () =>
  withClient(
    async (client, fake) => {
      const usableMs = Number(fake.usableOf(BigInt(patient.ttlMs)));
      await using lock = await client.acquire("a");
      let sentBy: bigint | null = null;
      const responded = new Promise<void>((resolve) => {
        fake.rule = (request, _reply, proceed) => {
          if (request.$case !== "renew") return false;
          // Later renewals get no response.
          if (sentBy !== null) return true;
          sentBy = process.hrtime.bigint();
          setTimeout(() => {
            proceed();
            resolve();
          }, 150);
          return true;
        };
      });
      await responded;
      // The response to this call arrives after the one to the renewal.
      await client.check("a");
      const sinceMs = Number(process.hrtime.bigint() - (sentBy ?? 0n)) / 1e6;
      const leftMs = lock.remainingMs;
      assert.ok(leftMs <= usableMs - sinceMs, `${leftMs} ms are left ${sinceMs} ms after the renewal was sent`);
      fake.rule = () => false;
    },
    { ...patient, renewMs: 500 },
  ));

test("renewals continue while the program is idle, and stop when the client is closed", () =>
  withFake(async (fake) => {
    const renewMs = 200;
    const client = await connect(fake.endpoint, { ...patient, renewMs });
    const lock = await client.acquire("a");
    let renewals = 0;
    await fake.until(({ $case }) => {
      if ($case === "renew") renewals += 1;
      return renewals === 3;
    });
    assert.is(lock.state, "held");
    await client.close();
    const before = fake.requestsOf("renew").length;
    await new Promise((resolve) => setTimeout(resolve, 5 * renewMs));
    assert.is(fake.requestsOf("renew").length, before);
  }));

test("renewals continue after a short interruption of the session", () =>
  withFake(async (fake) => {
    const [longMs, usableOfIt] = [60_000n, 59_350n];
    await using client = await connect(fake.endpoint, { ...patient, ttlMs: Number(longMs), renewMs: 100 });
    await using _lock = await client.acquire("a");
    const renewals = () => fake.requestsOf("renew").length;
    const more = (count: number) => {
      const wanted = renewals() + count;
      return fake.until(() => renewals() >= wanted);
    };
    fake.rule = (request, reply) => {
      if (request.$case === "renew") reply({ $case: "renewed", value: { ttlMs: longMs, usableMs: usableOfIt } });
      return request.$case === "renew";
    };
    // The second is sent when the first has been acknowledged.
    await more(2);
    const result = fake.rule;
    // The next session opens after the time of the next renewal.
    fake.rule = (request, reply, proceed) => {
      if (request.$case === "hello") setTimeout(proceed, 300);
      return request.$case === "hello" || result(request, reply, proceed);
    };
    fake.breakStreams();
    await more(2);
  }));

test.run();
