import { MessageChannel } from "node:worker_threads";
import { pino } from "pino";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { cancelTimer, type Effect, type Inbox, send, setTimer } from "../../../src/actors/core/actor.ts";
import type { ActorName } from "../../../src/actors/core/messages.ts";
import { fencingToken, instant, millis, nodeId } from "../../../src/actors/core/scalars.ts";
import { emptySlice } from "../../../src/actors/formats/records.ts";
import { channelCodecs } from "../../../src/host/codec/channels.ts";
import type { ActorContext } from "../../../src/host/io-actor.ts";
import { openOutbox, takeMessages } from "../../../src/host/outbox.ts";
import type { HostedActor } from "../../../src/host/placement.ts";
import {
  type ActorRegistry,
  type ChannelEnd,
  type Failure,
  hostThread,
  ioActor,
  pureActor,
} from "../../../src/host/thread.ts";
import type { Clockwork } from "../../../src/host/timers.ts";
import { quietNode, toySettings } from "./toy-settings.ts";

type GatewayEffects = (message: Inbox<"gateway">) => Effect<"gateway">[];

const idle = pureActor<"region", null>({ start: () => null, receive: () => [], inspect: () => ({}) });

/** A registry with the given actors. All other actors are idle. */
function actorsOf(parts: Partial<ActorRegistry>): ActorRegistry {
  const extra = async () => idle as never;
  return {
    clients: extra,
    gateway: extra,
    peers: extra,
    raft: extra,
    storage: extra,
    lock: extra,
    lease: extra,
    region: extra,
    founding: extra,
    history: extra,
    ...parts,
  };
}

const gatewayThat = (receive: GatewayEffects) => async () =>
  pureActor<"gateway", null>({
    start: () => null,
    receive: (_, message) => receive(message),
    inspect: () => ({ calls: 7 }),
  });

interface Stage {
  readonly actors: readonly HostedActor[];
  readonly channels?: readonly ChannelEnd[];
  readonly clockwork?: Partial<Clockwork>;
}

function stage(parts: Partial<ActorRegistry>, { actors, channels = [], clockwork = {} }: Stage) {
  const failures: Failure[] = [];
  const thread = hostThread({
    registry: actorsOf(parts),
    settings: toySettings(),
    actors,
    instance: 0,
    channels,
    clockwork: { now: () => instant(0), random: () => 0, alarm: () => () => undefined, ...clockwork },
    log: pino({ enabled: false }),
    fail: (failure) => failures.push(failure),
    ...quietNode(),
  });
  return { thread, failures };
}

const counted = (call: number) =>
  ({ type: "counted", call, counts: { leases: 0, locks: 0, fencingCounter: fencingToken(0) } }) as const;

/** A `clients` actor that records the messages it receives. */
function recordingClients() {
  const received: unknown[] = [];
  let request: ActorContext<"clients">["post"] = () => undefined;
  const start = async () =>
    ioActor<"clients">(async (context) => {
      request = context.post;
      return {
        receive: (message) => received.push(message),
        inspect: () => ({ open: 3 }),
        stop: async () => undefined,
      };
    });
  return { start, received, request: (call: number) => request("gateway", { type: "count", call }) };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

test("messages between actors of one thread are processed in order", async () => {
  const clients = recordingClients();
  const gateway = gatewayThat((message) =>
    message.type === "count" ? [send("clients", counted(message.call)), send("clients", counted(-message.call))] : [],
  );
  const { thread } = stage({ clients: clients.start, gateway }, { actors: ["clients", "gateway"] });
  await thread.start();
  clients.request(1);
  clients.request(2);
  await turn();
  assert.equal(clients.received, [counted(1), counted(-1), counted(2), counted(-2)]);
  assert.is(thread.messagesRead(), 6);
});

test("an endless exchange of messages within a thread does not block I/O", async () => {
  let received = 0;
  const lock = async () =>
    pureActor<"lock", null>({
      start: () => null,
      receive: () => [send("lease", { type: "addRemainingTime", results: [] })],
      inspect: () => ({}),
    });
  const lease = async () =>
    pureActor<"lease", null>({
      start: () => null,
      receive: () => {
        received++;
        return [send("raft", { type: "read", queries: [{ type: "confirm" as const, ticket: received }] })];
      },
      inspect: () => ({}),
    });
  const raft = async () =>
    pureActor<"raft", null>({
      start: () => null,
      receive: () => (received < 20_000 ? [send("lock", { type: "takeSnapshot" })] : []),
      inspect: () => ({}),
    });
  const channel = new MessageChannel();
  const { thread } = stage(
    { lock, lease, raft },
    {
      actors: ["lock", "lease", "raft"],
      channels: [{ from: "storage", to: "raft", isSender: false, port: channel.port2 }],
    },
  );
  await thread.start();
  const outbox = openOutbox();
  outbox.open(channel.port1, channelCodecs.storage.raft)({ type: "snapshotSaved", position: emptySlice.position });
  let turns = 0;
  for (; received < 20_000; turns++) await turn();
  assert.ok(turns > 3, "the event loop had turns in between");
  channel.port1.close();
});

test("messages are received from other threads and sent to other threads", async () => {
  const [fromPeers, toRaft] = [new MessageChannel(), new MessageChannel()];
  const gateway = gatewayThat((message) =>
    message.type === "link"
      ? [send("raft", { type: "read", queries: [] }), send("raft", { type: "propose", commands: [] })]
      : [],
  );
  const { thread } = stage(
    { gateway },
    {
      actors: ["gateway"],
      channels: [
        { from: "peers", to: "gateway", isSender: false, port: fromPeers.port2 },
        { from: "gateway", to: "raft", isSender: true, port: toRaft.port1 },
      ],
    },
  );
  await thread.start();
  const outbox = openOutbox();
  outbox.open(fromPeers.port1, channelCodecs.peers.gateway)({ type: "link", node: nodeId("n2"), clientAddress: null });
  const messages = await new Promise((resolve) =>
    takeMessages({ port: toRaft.port2, codec: channelCodecs.gateway.raft }, resolve),
  );
  assert.equal(messages, [
    { type: "read", queries: [] },
    { type: "propose", commands: [] },
  ]);
  fromPeers.port1.close();
  toRaft.port1.close();
});

test("messages that arrive while an I/O actor starts are delivered afterwards, in order", async () => {
  const received: unknown[] = [];
  const peers = async () =>
    ioActor<"peers">(async ({ post }) => {
      post("gateway", { type: "replied", from: toySettings().config.node.nodeId, results: [] });
      await turn();
      received.push("open");
      return { receive: (message) => received.push(message.type), inspect: () => ({}), stop: async () => undefined };
    });
  const gateway = gatewayThat((message) =>
    message.type === "replied"
      ? [
          send("peers", { type: "forward", to: message.from, requests: [] }),
          send("peers", { type: "reply", to: message.from, results: [] }),
        ]
      : [],
  );
  const { thread } = stage({ peers, gateway }, { actors: ["peers", "gateway"] });
  await thread.start();
  assert.equal(received, ["open", "forward", "reply"]);
});

test("a message to an I/O actor that starts later is not lost (a history query hung after a start)", async () => {
  const clients = recordingClients();
  const peers = async () =>
    ioActor<"peers">(async ({ post }) => {
      post("gateway", { type: "replied", from: toySettings().config.node.nodeId, results: [] });
      await turn();
      return { receive: () => undefined, inspect: () => ({}), stop: async () => undefined };
    });
  const gateway = gatewayThat(() => [send("clients", counted(1))]);
  await stage({ peers, gateway, clients: clients.start }, { actors: ["peers", "gateway", "clients"] }).thread.start();
  assert.equal(clients.received, [counted(1)]);
});

test("an actor gets a timeout for an expired timer, with its delay, but not for a cancelled one", async () => {
  const alarms: (() => void)[] = [];
  let time = 0;
  const clients = recordingClients();
  const gateway = gatewayThat((message) => {
    if (message.type === "timeout")
      return [send("clients", counted(message.timer === "resend" ? Number(message.lateBy) : 0))];
    return [setTimer("resend", millis(10)), setTimer("deadline", millis(10)), cancelTimer("deadline")];
  });
  const { thread } = stage(
    { clients: clients.start, gateway },
    {
      actors: ["clients", "gateway"],
      clockwork: {
        now: () => instant(time),
        alarm: (_, ring) => {
          alarms.push(ring);
          return () => undefined;
        },
      },
    },
  );
  await thread.start();
  clients.request(0);
  await turn();
  time = 17;
  for (const ring of alarms) ring();
  assert.equal(clients.received, [counted(7)]);
});

test("a timer that is cancelled while its timeout is queued has no effect", async () => {
  let ring = (): void => undefined;
  const received: string[] = [];
  const gateway = gatewayThat((message) => {
    received.push(message.type);
    if (message.type === "timeout") return [];
    if (message.type === "count" && message.call === 1) return [setTimer("resend", millis(0))];
    ring();
    return [cancelTimer("resend")];
  });
  const clients = recordingClients();
  const { thread } = stage(
    { clients: clients.start, gateway },
    {
      actors: ["clients", "gateway"],
      clockwork: {
        alarm: (_, onAlarm) => {
          ring = onAlarm;
          return () => undefined;
        },
      },
    },
  );
  await thread.start();
  clients.request(1);
  clients.request(2);
  await turn();
  assert.equal(received, ["count", "count"]);
});

test("an actor that throws is reported by name, and no message is processed afterwards", async () => {
  const clients = recordingClients();
  const broken = new Error("a rule is broken");
  const gateway = gatewayThat((message) => {
    if (message.type === "count" && message.call === 2) throw broken;
    return message.type === "count" ? [send("clients", counted(message.call))] : [];
  });
  const { thread, failures } = stage({ clients: clients.start, gateway }, { actors: ["clients", "gateway"] });
  await thread.start();
  for (const call of [1, 2, 3]) clients.request(call);
  await turn();
  clients.request(4);
  await turn();
  assert.equal(failures, [{ actor: "gateway", error: broken, cause: "broken" }]);
  assert.equal(clients.received, []);
});

test("an I/O actor that calls `fail` is reported by name", async () => {
  const full = new Error("the flush failed");
  const storage = async () =>
    ioActor<"storage">(async ({ fail }) => {
      fail(full);
      return { receive: () => undefined, inspect: () => ({}), stop: async () => undefined };
    });
  const { thread, failures } = stage({ storage }, { actors: ["storage"] });
  await thread.start();
  assert.equal(failures, [{ actor: "storage", error: full, cause: "io" }]);
});

test("a stopped actor receives no messages, and is stopped only once", async () => {
  let stops = 0;
  const received: unknown[] = [];
  let post: ActorContext<"clients">["post"] = () => undefined;
  const clients = async () =>
    ioActor<"clients">(async (context) => {
      post = context.post;
      return { receive: (message) => received.push(message), inspect: () => ({}), stop: async () => void stops++ };
    });
  const gateway = gatewayThat((message) => (message.type === "count" ? [send("clients", counted(message.call))] : []));
  const { thread } = stage({ clients, gateway }, { actors: ["clients", "gateway"] });
  await thread.start();
  await thread.stop("clients");
  await thread.stop("clients");
  post("gateway", { type: "count", call: 1 });
  await turn();
  assert.is(stops, 1);
  assert.equal(received, []);
});

test("inspecting a thread returns the state of each of its actors", async () => {
  const clients = recordingClients();
  const { thread } = stage(
    { clients: clients.start, gateway: gatewayThat(() => []) },
    { actors: ["clients", "gateway"] },
  );
  await thread.start();
  const inspection: Partial<Record<ActorName, unknown>> = thread.inspect();
  assert.equal(inspection, { clients: { open: 3 }, gateway: { calls: 7 } });
});

test.run();
