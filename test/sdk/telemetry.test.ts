// What a client reports about itself: events, log messages and spans.

import { context, trace } from "@opentelemetry/api";
import { InMemorySpanExporter } from "@opentelemetry/sdk-trace";
import * as assert from "uvu/assert";
import { rejection } from "../support/promises.ts";
import { denied, noLeader } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { registerTracing } from "../support/tracing.ts";
import { patient } from "./time.ts";
import { withClient } from "./with-client.ts";

const test = suite("telemetry");

test("an outage causes one event when it begins and one when it ends, however many attempts fail", () =>
  withClient(async (client, node) => {
    const events: string[] = [];
    client.on("disconnected", ({ code }) => events.push(code));
    client.on("disconnected", () => events.push("removed"))();
    const errors = [noLeader, noLeader];
    node.on("hello", ({ respond }) => respond(errors.shift()));
    for (const { socket } of node.dials) socket.destroy();
    events.push(await new Promise((resolve) => client.on("reconnected", resolve)));
    assert.equal(events, ["UNREACHABLE", node.endpoint]);
    assert.throws(() => client.on("lost" as never, () => undefined), /use "disconnected" or "reconnected"/);
  }));

test("a logger gets the messages of its levels", async () => {
  const logger = {
    lines: [] as string[],
    debug(message: string) {
      this.lines.push(`debug ${message}`);
    },
    warn(message: string) {
      this.lines.push(`warn ${message}`);
    },
  };
  await withClient(
    async (client) => {
      await client.withLock("a", () => undefined);
      await client.acquire("b");
    },
    { ...patient, logger },
  );
  // A slow machine may have to connect twice.
  assert.equal(
    logger.lines.filter((line) => !line.includes("disconnected")),
    [
      'debug lockmgr: "a" is held (token 1)',
      'debug lockmgr: "a" is released (token 1)',
      'debug lockmgr: "b" is held (token 2)',
      'warn lockmgr: "b" is lost: closed (token 2)',
    ],
  );
});

test("waiting and holding are spans in the trace of the caller, and the work is a part of holding", () =>
  withClient(async (client, node) => {
    node.on("acquire", ({ respond }) => respond(node.table.held.length > 0 ? denied : undefined));
    const exporter = new InMemorySpanExporter();
    registerTracing(exporter);
    await trace.getTracer("test").startActiveSpan("job", async (job) => {
      await client.withLock(["a", "b"], () => rejection(client.acquire("a", { waitMs: 0 })));
      await rejection(client.withLock("a", () => client.acquire("a", { waitMs: 0 })));
      job.end();
    });
    const spans = exporter.getFinishedSpans();
    const nameOf = (id?: string) => spans.find((span) => span.spanContext().spanId === id)?.name;
    const held = { "lockmgr.locks": ["a", "b"], "lockmgr.token": 1 };
    assert.equal(
      spans.map(({ name, parentSpanContext, attributes }) => [name, nameOf(parentSpanContext?.spanId), attributes]),
      [
        ["lockmgr.acquire", "job", held],
        ["lockmgr.acquire", "lockmgr.hold", { "lockmgr.locks": ["a"], "lockmgr.outcome": "busy" }],
        ["lockmgr.hold", "job", held],
        ["lockmgr.acquire", "job", { "lockmgr.locks": ["a"], "lockmgr.token": 2 }],
        ["lockmgr.acquire", "lockmgr.hold", { "lockmgr.locks": ["a"], "lockmgr.outcome": "busy" }],
        ["lockmgr.hold", "job", { "lockmgr.locks": ["a"], "lockmgr.token": 2, "error.type": "LOCKED" }],
        ["job", undefined, {}],
      ],
    );
    assert.equal(
      spans.map(({ status }) => status.code),
      [0, 0, 0, 0, 0, 2, 0],
    );
  }));

test("a tracer that throws does not hold back a release", () =>
  withClient(async (client, node) => {
    const lock = await client.acquire("a");
    const spanContext = () => {
      throw new Error("the tracer is broken");
    };
    await context.with(trace.setSpan(context.active(), { spanContext } as never), () => lock.release());
    assert.is(node.values("release").length, 1);
  }));

test.run();
