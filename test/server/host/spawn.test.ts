import { once } from "node:events";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { actorNames, channels } from "../../../src/actors/core/topology.ts";
import { mergeInspections } from "../../../src/host/control.ts";
import { threadsOf } from "../../../src/host/placement.ts";
import { connectThreads } from "../../../src/host/spawn.ts";
import type { ChannelEnd } from "../../../src/host/thread.ts";

const test = suite("host/spawn");

const separate = threadsOf({ threads: "separate", ioThreads: 1 });
const shared = threadsOf({ threads: "shared", ioThreads: 1 });
const threeForClients = threadsOf({ threads: "separate", ioThreads: 3 });

const name = ({ from, to }: Pick<ChannelEnd, "from" | "to">): string => `${from} → ${to}`;

const hosts =
  (thread: { readonly actors: readonly string[] } | undefined) =>
  (actor: string): boolean =>
    thread?.actors.includes(actor) === true;

function closeAll(joined: ReturnType<typeof connectThreads>): void {
  for (const end of [...joined.own, ...[...joined.ends.values()].flat()]) end.port.close();
}

for (const [placement, threads] of Object.entries({ separate, shared })) {
  test(`every actor except the supervisor has one thread; placement ${placement}`, () => {
    const placed = threads.flatMap(({ actors }) => actors);
    assert.equal([...placed].sort(), actorNames.filter((actor) => actor !== "supervisor").sort());
  });
}

for (const [placement, threads] of Object.entries({ separate, shared, threeForClients })) {
  test(`sender and receiver get one end each of every channel between two threads; placement ${placement}`, () => {
    const joined = connectThreads(threads);
    const main = { name: "main", actors: ["supervisor"] };
    for (const [thread, ends] of joined.ends) {
      const others = [main, ...threads].filter((other) => other.name !== thread);
      const own = hosts(threads.find((each) => each.name === thread));
      const expected = channels.flatMap(([from, to]) =>
        others.flatMap((other) => [
          ...(own(from) && hosts(other)(to) ? [`sends ${from} → ${to}`] : []),
          ...(own(to) && hosts(other)(from) ? [`receives ${from} → ${to}`] : []),
        ]),
      );
      const actual = ends.map((end) => `${end.isSender ? "sends" : "receives"} ${name(end)}`);
      assert.equal(actual.sort(), expected.sort());
    }
    closeAll(joined);
  });
}

test("every further I/O thread has an instance of `clients`, and nothing else", () => {
  const [first, ...more] = threeForClients.filter(({ actors }) => actors.includes("clients"));
  assert.equal(first, { name: "clients", actors: ["clients", "gateway"], instance: 0 });
  assert.equal(more, [
    { name: "clients-2", actors: ["clients"], instance: 1 },
    { name: "clients-3", actors: ["clients"], instance: 2 },
  ]);
  assert.is(threeForClients.length, separate.length + 2);
});

test("the numbers of all instances of an actor are added up", () => {
  const parts = [
    { clients: { grpcPort: 9090, calls: 1, row: [1, 2] }, gateway: { inflight: 5 } },
    { clients: { calls: 2, row: [10, 20], other: [3] } },
    { raft: { role: "leader" } },
  ];
  assert.equal(mergeInspections(parts), {
    clients: { grpcPort: 9090, calls: 3, row: [11, 22], other: [3] },
    gateway: { inflight: 5 },
    raft: { role: "leader" },
  });
});

test("the main thread keeps only the ends of the supervisor's channels", () => {
  const joined = connectThreads(separate);
  assert.equal(joined.own.map(name), [
    "supervisor → raft",
    "supervisor → gateway",
    "supervisor → lock",
    "supervisor → clients",
    "gateway → supervisor",
    "raft → supervisor",
    "founding → supervisor",
    "history → supervisor",
  ]);
  closeAll(joined);
});

test("the two ends of a channel are connected", async () => {
  const joined = connectThreads(separate);
  const endOf = (thread: string, channel: string) =>
    joined.ends.get(thread)?.find((end) => name(end) === channel)?.port;
  const received = once(endOf("lock", "raft → lock") as NonNullable<ReturnType<typeof endOf>>, "message");
  endOf("consensus", "raft → lock")?.postMessage("a message");
  assert.equal(await received, ["a message"]);
  closeAll(joined);
});

test.run();
