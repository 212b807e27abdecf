// Which clients a node names as its busiest, to whom, and when it warns about one.

import type { Socket } from "node:net";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { leaseId, millis } from "../../../../../src/actors/core/scalars.ts";
import type { Result } from "../../../../../src/actors/formats/operations.ts";
import { logStream } from "../../../../../src/host/logger.ts";
import { clientsMax, type Name } from "../../../../../src/transport/api/admission/call-counts.ts";
import { firstLimit } from "../../../../../src/transport/api/admission/concurrency-limit.ts";
import {
  busiestClients,
  clusterClients,
  newHeldBackLog,
} from "../../../../../src/transport/api/monitoring/busiest-clients.ts";
import { run } from "../../../../../src/transport/api/requests/request.ts";
import { newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { ratesKey, reportedClients } from "../../../../../src/transport/client-rates.ts";
import type { ClientReporter } from "../../../../../src/transport/node-facts.ts";
import { decodeItems, newPeerMessages } from "../../../../../src/transport/peers/protocol.ts";
import { type Identity, identityOf } from "../../../../../src/transport/security/access-file.ts";
import { blocker, granted } from "../http/builders.ts";
import { clusterStatus } from "../scripted-gateway.ts";
import { acquireRequest, openContext, requestOf } from "../v1/context.ts";

const test = suite("transport/api/monitoring: busiest clients");

const anna = identityOf("anna", { hold: [""] });
const bert = identityOf("bert", { hold: ["b/"] });

/** A new connection, with a session if there is a name. */
const clientAt = (remoteAddress: string, name?: Name, identity: Identity | null = null) => ({
  caller: { socket: { remoteAddress } as Socket, authorization: undefined, identity, problem: null, until: Infinity },
  session: name === undefined ? undefined : { name, isOpening: false },
});
type Client = ReturnType<typeof clientAt>;

function openThread(ioThreads = 1) {
  const { context: plain, messages, advance } = openContext({ ioThreads });
  const context = { ...plain, clusterStatus: () => clusterStatus() };
  const { callCounts } = context.admission;
  const methods = newNativeMethods(context);
  const common = { size: 0, left: Infinity };
  const lines: string[] = [];
  const log = pino({ base: null, timestamp: false }, logStream({ write: (line) => void lines.push(line) }, false));
  const logHeldBack = newHeldBackLog(context, log);
  const inspect = (instance = 0) => ({ [ratesKey(instance)]: callCounts.report() });
  return {
    context,
    messages,
    lines,
    inspect,
    acquire: (client: Client, times: number, owner = "me") => {
      const request = acquireRequest({ owner, under: { $case: "leaseId", value: 7n }, waitMs: 600_000n });
      for (let count = 0; count < times; count += 1)
        run(context, methods.acquire, { ...common, ...client, input: request }, () => undefined);
    },
    read: (client: Client, times: number) => {
      const request = requestOf(methods.listLocks, {});
      for (let count = 0; count < times; count += 1)
        run(context, methods.listLocks, { ...common, ...client, input: request }, () => undefined);
    },
    /** Answers the oldest requests that have reached the gateway. */
    answer: (times: number, result: Result = granted) => {
      for (let count = 0; count < times; count += 1) {
        const message = messages.shift();
        if (message?.type === "request") context.calls.result(message.call, result);
      }
    },
    pass: async (seconds: number, eachSecond: (second: number) => void = () => undefined) => {
      for (let second = 0; second < seconds; second += 1) {
        eachSecond(second);
        advance(1_000);
        context.admission.abortOverdue();
        callCounts.check();
        await logHeldBack({ clients: inspect() });
      }
    },
    shown: async (viewer: Identity | null = null, others = {}) => {
      const { clients, measured } = await busiestClients(context, { clients: { ...inspect(), ...others } }, viewer);
      return measured ? clients.map((each) => Object.values(each).join("|")) : "not measured";
    },
  };
}
type Thread = ReturnType<typeof openThread>;

test("the five busiest clients of the last complete interval are listed, with reads and rejected calls", async () => {
  const { acquire, read, pass, shown, context } = openThread();
  for (let number = 1; number <= 6; number += 1) read(clientAt("::ffff:10.0.0.1", `app-${number}`), number);
  const flood = 2 * context.settings.config.node.inflightMax;
  acquire(clientAt("10.0.0.2", "flood"), flood);
  assert.ok(context.admission.queues.calls.rejected > 0);
  await pass(4);
  assert.is(await shown(), "not measured");
  await pass(1);
  const quiet = ["app-6|10.0.0.1||1.2", "app-5|10.0.0.1||1", "app-4|10.0.0.1||0.8", "app-3|10.0.0.1||0.6"];
  assert.equal(await shown(), [`flood|10.0.0.2||${flood / 5}`, ...quiet]);
  await pass(5);
  assert.equal(await shown(), []);
});

test("a script with a connection per call is one client, over all threads", async () => {
  const threads = [openThread(2), openThread(2)] as const;
  for (const { acquire, read, pass } of threads) {
    for (let round = 0; round < 10; round += 1) {
      acquire(clientAt("10.0.0.1"), 1, "script");
      read(clientAt("10.0.0.1"), 1);
      read(clientAt("10.0.0.2", "cli"), 1);
    }
    await pass(5);
  }
  assert.is(await threads[0].shown(), "not measured");
  assert.equal(await threads[0].shown(null, threads[1].inspect(1)), ["script|10.0.0.1||8", "cli|10.0.0.2||4"]);
});

test("a quiet owner is not blamed for anonymous calls from its address", async () => {
  const { acquire, read, pass, shown } = openThread();
  acquire(clientAt("10.0.0.1"), 1, "quiet");
  read(clientAt("10.0.0.1"), 99);
  await pass(5);
  assert.equal(await shown(), ["|10.0.0.1||20"]);
});

const leaseOf = (lease: number): Result => {
  const times = { ttl: millis(1), remaining: millis(1) };
  const view = { lease: leaseId(lease), owner: "moved", metadata: "", locks: 0, waiting: 0, ...times };
  return { type: "leaseList", leases: [view], next: null };
};
const lookUps: Readonly<Record<string, readonly [Result, readonly string[], queries: number]>> = {
  "shows the owner of its lease": [leaseOf(7), ["moved|10.0.0.1|anna|3"], 0],
  "does not show the owner of the next lease": [leaseOf(8), ["|10.0.0.1|anna|2", "moved|10.0.0.1|anna|1"], 0],
  "has no owner until the leader responds": [
    { type: "refused", refusal: "no-leader" },
    ["|10.0.0.1|anna|2", "moved|10.0.0.1|anna|1"],
    1,
  ],
};
for (const [name, [result, expected, queries]] of Object.entries(lookUps)) {
  test(`a resumed session ${name}`, async () => {
    const { acquire, answer, pass, shown, messages } = openThread();
    acquire(clientAt("10.0.0.1", "moved", anna), 5);
    acquire(clientAt("10.0.0.1", leaseId(7), anna), 10);
    answer(15);
    await pass(5);
    const rows = shown();
    const query = { type: "leases", owner: "", after: 6, limit: 1, principal: "anna" };
    assert.equal(
      messages.map((message) => message.type === "request" && message.operation),
      [query],
    );
    answer(1, result);
    assert.equal(await rows, expected);
    void shown();
    assert.is(messages.length, queries);
  });
}

test("a viewer that may not see all locks gets only the clients of its principal, however quiet", async () => {
  const { read, pass, shown } = openThread();
  for (let number = 0; number < 30; number += 1) read(clientAt("10.0.0.1", `secret-${number}`, anna), 10);
  read(clientAt("10.0.0.2", "own", bert), 5);
  await pass(5);
  assert.equal(await shown(bert), ["own|10.0.0.2|bert|1"]);
  assert.equal(
    await shown(anna),
    [0, 1, 2, 3, 4].map((number) => `secret-${number}|10.0.0.1|anna|2`),
  );
});

/** What another node knows after `thread` has sent it a report. */
function reportOf(node: string, thread: Thread): ClientReporter {
  const messages = newPeerMessages();
  messages.add({ type: "clientReport", clients: reportedClients({ clients: thread.inspect() }, 1), limitHits: [] });
  const [item] = messages.take().flatMap((bytes) => decodeItems(bytes.subarray(4)));
  assert.ok(item?.type === "clientReport");
  return { node, clients: item.clients ?? "unmeasured" };
}

/** The list at `thread`. The other members are n2 to n5. */
async function shownInCluster(thread: Thread, clientReporters: readonly ClientReporter[], viewer: Identity | null) {
  const raft = { members: ["n2", "n3", "n4", "n5"] };
  const node = { clients: thread.inspect(), raft, peers: { clientReporters } };
  const { clients, missing } = await clusterClients(thread.context, node, viewer);
  return {
    clients: clients.map(({ nodeId, owner, callsPerSecond }) => `${nodeId}|${owner}|${callsPerSecond}`),
    missing: missing.map(({ nodeId, reason }) => `${nodeId}|${reason}`),
  };
}

test("the cluster's list has the five busiest clients of all members, and names each missing member", async () => {
  const [here, there] = [openThread(), openThread()];
  for (const calls of [10, 20, 30]) here.read(clientAt("10.0.0.1", `app-${calls}`), calls);
  for (const calls of [5, 20, 40]) there.read(clientAt("10.0.0.1", `app-${calls}`), calls);
  await Promise.all([here.pass(5), there.pass(5)]);
  const reporters: ClientReporter[] = [
    reportOf("n2", there),
    { node: "n3", clients: "silent" },
    reportOf("n4", openThread()),
    reportOf("removed", there),
  ];
  const self = here.context.settings.config.node.nodeId;
  assert.equal(await shownInCluster(here, reporters, null), {
    clients: ["n2|app-40|8", `${self}|app-30|6`, `${self}|app-20|4`, "n2|app-20|4", `${self}|app-10|2`],
    missing: ["n3|no-report", "n4|not-measured", "n5|no-report"],
  });
});

test("a viewer that may not see all locks gets only its own clients of another member, however quiet", async () => {
  const there = openThread();
  for (let number = 0; number < 30; number += 1) there.read(clientAt("10.0.0.1", `secret-${number}`, anna), 10);
  there.read(clientAt("10.0.0.2", "own", bert), 5);
  await there.pass(5);
  assert.equal((await shownInCluster(openThread(), [reportOf("n2", there)], bert)).clients, ["n2|own|1"]);
});

test("the node that shows another member's client looks up its lease, unless no lease has that id", async () => {
  const [here, there] = [openThread(), openThread()];
  there.read(clientAt("10.0.0.1", leaseId(7), anna), 10);
  there.read(clientAt("10.0.0.1", leaseId(2 ** 64), anna), 5);
  await there.pass(5);
  const shown = shownInCluster(here, [reportOf("n2", there)], null);
  assert.is(here.messages.length, 1);
  here.answer(1, leaseOf(7));
  assert.equal((await shown).clients, ["n2|moved|2", "n2||1"]);
});

test("a client beyond the limit is counted from the next interval", async () => {
  const { context, read, pass, shown } = openThread();
  for (let number = 0; number < clientsMax; number += 1) {
    const { caller, session } = clientAt("10.0.0.1", `app-${number}`);
    context.admission.callCounts.add(caller, session);
  }
  const late = clientAt("10.0.0.2", "late");
  read(late, 10);
  await pass(5);
  assert.not.match(String(await shown()), "late");
  read(late, 10);
  await pass(5);
  assert.equal(await shown(), ["late|10.0.0.2||2"]);
});

/** Each client has `calls` calls open, and replaces those that are answered. */
function loop({ acquire, answer }: Thread, clients: readonly Client[], calls: number): () => void {
  for (const client of clients) acquire(client, calls);
  return () => {
    answer(clients.length);
    for (const client of clients) acquire(client, 1);
  };
}

test("a client that is held back for ten seconds is named in one warning per minute", async () => {
  const thread = openThread();
  const step = loop(thread, [clientAt("10.0.0.1", "flood\u001b\u202e", anna)], 1_000);
  await thread.pass(10, step);
  assert.equal(thread.lines, []);
  await thread.pass(60, step);
  assert.is(thread.lines.length, 1);
  assert.match(thread.lines[0] ?? "", String.raw`"owner":"flood\u001b\u202e"`);
  const { level, address, principal, callsPerSecond, waitingCalls } = JSON.parse(thread.lines[0] ?? "");
  assert.equal([level, address, principal, callsPerSecond], [40, "10.0.0.1", "anna", 1]);
  assert.ok(waitingCalls >= 1_000 - firstLimit && waitingCalls < 1_000, String(waitingCalls));
  await thread.pass(1, step);
  assert.is(thread.lines.length, 2);
});

const busy = clientAt("10.0.0.1", "busy");
const crowd = (size: number) => Array.from({ length: size }, (_, number) => clientAt("10.0.0.1", `app-${number}`));
/** Each returns what happens in a second. */
const innocent: Readonly<Record<string, (thread: Thread) => (second: number) => void>> = {
  "bursts with a break between two checks":
    ({ acquire, answer }) =>
    () => {
      answer(1_000);
      acquire(busy, 1_000);
    },
  "thousands of equal clients": ({ acquire, answer }) => {
    for (const client of crowd(2_000)) acquire(client, 2);
    return () => answer(10);
  },
  "dozens of equal clients with many calls": (thread) => loop(thread, crowd(50), 50),
  "a few calls more than the limit": (thread) => loop(thread, [busy], firstLimit + 3),
  "requests that are queued for a lock": ({ acquire, answer }) => {
    const enqueue = (times: number) => {
      acquire(busy, times);
      answer(times, { type: "queued", position: 1, blocker: blocker() });
    };
    enqueue(1_000);
    return () => enqueue(100);
  },
  "an outage":
    ({ acquire, answer }) =>
    () => {
      answer(10, { type: "refused", refusal: "no-leader" });
      acquire(busy, 500);
    },
  "the recovery from an outage":
    ({ acquire, answer }) =>
    (second) => {
      if (second >= 12) answer(10);
      acquire(busy, 500);
    },
};
for (const [name, begin] of Object.entries(innocent)) {
  test(`no client is blamed for ${name}`, async () => {
    const thread = openThread();
    await thread.pass(20, begin(thread));
    assert.equal(thread.lines, []);
  });
}

test.run();
