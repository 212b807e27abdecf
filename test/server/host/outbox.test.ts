import { once } from "node:events";
import { MessageChannel } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Command, GatewayToRaft } from "../../../src/actors/core/messages.ts";
import { logIndex, term } from "../../../src/actors/core/scalars.ts";
import { channelCodecs } from "../../../src/host/codec/channels.ts";
import { type Codec, integer, text } from "../../../src/host/codec/schema.ts";
import { openOutbox, takeMessages } from "../../../src/host/outbox.ts";

/** An outbox whose event-loop turns end under control of the test. */
function outbox() {
  const ends: (() => void)[] = [];
  return {
    ...openOutbox((flush) => ends.push(flush)),
    turnsWaiting: () => ends.length,
    endTurn: () => ends.shift()?.(),
  };
}

/** The arrays that arrive at a port until it is closed. */
async function arrivals<Message>(channel: MessageChannel, codec: Codec<Message>): Promise<unknown[]> {
  const batches: unknown[] = [];
  takeMessages({ port: channel.port2, codec }, (messages) => batches.push(messages));
  const closed = once(channel.port2, "close");
  channel.port1.close();
  await closed;
  return batches;
}

test("the messages of one turn are posted as one array, in order", async () => {
  const channel = new MessageChannel();
  const { open, endTurn } = outbox();
  const post = open(channel.port1, integer);
  for (const message of [1, 2, 3]) post(message);
  endTurn();
  post(4);
  endTurn();
  assert.equal(await arrivals(channel, integer), [[1, 2, 3], [4]]);
});

test("all channels of a thread are flushed together", async () => {
  const [toB, toC] = [new MessageChannel(), new MessageChannel()];
  const { open, endTurn, turnsWaiting } = outbox();
  const postToB = open(toB.port1, text);
  const postToC = open(toC.port1, text);
  postToB("b1");
  postToC("c1");
  postToB("b2");
  assert.is(turnsWaiting(), 1);
  endTurn();
  assert.equal(await arrivals(toB, text), [["b1", "b2"]]);
  assert.equal(await arrivals(toC, text), [["c1"]]);
});

test("messages that were flushed early are not posted again at the end of the turn", async () => {
  const channel = new MessageChannel();
  const { open, flush, endTurn } = outbox();
  const post = open(channel.port1, text);
  post("first");
  flush();
  endTurn();
  assert.equal(await arrivals(channel, text), [["first"]]);
});

test("a message that may linger is posted together with the next urgent one, in order", async () => {
  const channel = new MessageChannel();
  const { open, endTurn, turnsWaiting } = outbox();
  const post = open(channel.port1, text, (message) => message === "lingers");
  post("lingers");
  assert.is(turnsWaiting(), 0);
  post("urgent");
  post("lingers");
  endTurn();
  assert.equal(await arrivals(channel, text), [["lingers", "urgent", "lingers"]]);
});

test("messages that linger are posted without an urgent one, each time", async () => {
  const channel = new MessageChannel();
  const post = openOutbox().open(channel.port1, integer, () => true);
  const batches: unknown[] = [];
  takeMessages({ port: channel.port2, codec: integer }, (messages) => batches.push(messages));
  for (const message of [1, 2]) {
    post(message);
    await once(channel.port2, "message");
  }
  channel.port1.close();
  assert.equal(batches, [[1], [2]]);
});

test("a large batch does not linger", async () => {
  const channel = new MessageChannel();
  const { open, endTurn } = outbox();
  const large = "x".repeat(16 * 1024);
  open(channel.port1, text, () => true)(large);
  endTurn();
  assert.equal(await arrivals(channel, text), [[large]]);
});

test("commands stay encoded in a thread that only passes them on", async () => {
  const [toRaft, toLock] = [new MessageChannel(), new MessageChannel()];
  const { open, endTurn } = outbox();
  const command: Command = { type: "alarm", alarm: "a", term: term(1) };
  open(toRaft.port1, channelCodecs.gateway.raft)({ type: "propose", commands: [command] });
  endTurn();
  const sealed = await new Promise<Command>((resolve) => {
    takeMessages({ port: toRaft.port2, codec: channelCodecs.gateway.raft, isSealed: true }, ([message]) =>
      resolve((message as Extract<GatewayToRaft, { type: "propose" }>).commands[0] as Command),
    );
  });
  assert.is(sealed.type, undefined);
  const entry = { index: logIndex(1), term: term(1), command: sealed };
  open(toLock.port1, channelCodecs.raft.lock)({ type: "apply", entries: [entry], audience: "none" });
  endTurn();
  assert.equal(await arrivals(toLock, channelCodecs.raft.lock), [
    [{ type: "apply", entries: [{ ...entry, command }], audience: "none" }],
  ]);
  toRaft.port1.close();
});

test.run();
