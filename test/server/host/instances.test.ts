// How a thread exchanges messages with the instances of an actor on other threads.

import { MessageChannel } from "node:worker_threads";
import { pino } from "pino";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { send } from "../../../src/actors/core/actor.ts";
import { fencingToken, instant, term } from "../../../src/actors/core/scalars.ts";
import { newBatchTimes } from "../../../src/host/batch-times.ts";
import { channelCodecs } from "../../../src/host/codec/channels.ts";
import { openOutbox, takeMessages } from "../../../src/host/outbox.ts";
import { type ActorRegistry, hostThread, ioActor, pureActor } from "../../../src/host/thread.ts";
import { toySettings } from "./toy-settings.ts";

const counted = (call: number) =>
  ({ type: "counted", call, counts: { leases: 0, locks: 0, fencingCounter: fencingToken(0) } }) as const;
const status = {
  type: "clusterStatus",
  clusterStatus: { role: "leader", term: term(1), leader: null, leaderAddress: null, leaderReachable: false },
} as const;

test("a message about a call goes to the instance that opened it, other messages to all", async () => {
  const received: unknown[][] = [[], [], []];
  const clients = ioActor<"clients">(async () => ({
    receive: (message) => received[0]?.push(message),
    inspect: () => ({}),
    stop: async () => undefined,
  }));
  const gateway = pureActor<"gateway", null>({
    start: () => null,
    receive: (_, message) => [send("clients", message.type === "count" ? counted(message.call) : status)],
    inspect: () => ({}),
  });
  const [toGateway, toSecond, toThird] = [new MessageChannel(), new MessageChannel(), new MessageChannel()];
  const thread = hostThread({
    registry: { clients: async () => clients, gateway: async () => gateway } as unknown as ActorRegistry,
    settings: toySettings(),
    actors: ["clients", "gateway"],
    instance: 0,
    channels: [
      { from: "clients", to: "gateway", isSender: false, port: toGateway.port2 },
      { from: "gateway", to: "clients", isSender: true, port: toSecond.port1 },
      { from: "gateway", to: "clients", isSender: true, port: toThird.port1 },
    ],
    clockwork: { now: () => instant(0), random: () => 0, alarm: () => () => undefined },
    log: pino({ enabled: false }),
    fail: ({ error }) => assert.unreachable(String(error)),
    inspectNode: async () => ({}),
    nodeStarted: async () => undefined,
    setLogLevel: async () => undefined,
    batchTimes: newBatchTimes(),
  });
  for (const [index, { port2 }] of [toSecond, toThird].entries()) {
    const take = (messages: readonly unknown[]) => received[index + 1]?.push(...messages);
    takeMessages({ port: port2, codec: channelCodecs.gateway.clients }, take);
  }
  await thread.start();
  const post = openOutbox().open(toGateway.port1, channelCodecs.clients.gateway);
  for (const call of [3, 4, 5]) post({ type: "count", call });
  post({ type: "cancelled", call: 3 });
  while (received.flat().length < 6) await new Promise(setImmediate);
  assert.equal(
    received,
    [3, 4, 5].map((call) => [counted(call), status]),
  );
  for (const { port1 } of [toGateway, toSecond, toThird]) port1.close();
});

test.run();
