// The refusals and warnings of `withLock` about returned work, and the option `coverReturnedWork`.

import { execFile, spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { Agent, createServer, get, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { PassThrough, Readable, Stream, Writable } from "node:stream";
import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import { promisify } from "node:util";
import { runInNewContext } from "node:vm";
import { Worker } from "node:worker_threads";
import * as assert from "uvu/assert";
import { connect, type Held } from "../../src/client/index.ts";
import { returned } from "../../src/client/locks/results.ts";
import { type Cover, finishWork } from "../../src/client/locks/returned-work.ts";
import { rejection } from "../support/promises.ts";
import { withNode } from "../support/scripted-node/node.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { codeOf, withClient } from "./with-client.ts";

const test = suite("returned work");

const urlOf = (file: string): string => new URL(`../../src/client/${file}`, import.meta.url).href;
const extension = import.meta.url.slice(-2);

function* rows(): Generator<number> {
  yield 1;
}

/** The methods by which the client recognizes the RxJS class. */
class Observable {
  subscribe(): void {
    assert.unreachable("the client has subscribed");
  }
  pipe(): void {}
}

/** A new copy of the module, which has not warned yet. */
const freshModule = (key: number | string): Promise<{ finishWork: typeof finishWork }> =>
  import(`${urlOf(`locks/returned-work.${extension}`)}?${key}`);

/** A lock with timers that only the test ends. */
function newCover(): { cover: Cover; warnings: string[]; timers: Map<() => void, number> } {
  const warnings: string[] = [];
  const timers = new Map<() => void, number>();
  const cover: Cover = {
    lock: { names: ["a", "b"], signal: new AbortController().signal },
    warn: (message) => void warnings.push(message),
    startTimer: (ms, expire) => {
      timers.set(expire, ms);
      return () => void timers.delete(expire);
    },
  };
  return { cover, warnings, timers };
}

test("lazy work is INVALID, stays unstarted and is recorded as a failure, unless the program opts out", () =>
  withClient(async (client, node) => {
    const start = () => assert.unreachable("the client has started the work");
    // biome-ignore lint/suspicious/noThenProperty: a query builder is a thenable
    const query = { then: start };
    class ObservableWithMethods {
      subscribe(): void {}
      map(): void {}
    }
    const cases: readonly (readonly [use: () => unknown, text: RegExp])[] = [
      [rows, /a generator.*read it inside/],
      [
        async function* () {
          yield start();
        },
        /a generator/,
      ],
      [async () => rows(), /a generator/],
      [() => [sleep(1, { rows: rows() })], /a generator/],
      [() => ({ next: start, throw: start, [Symbol.iterator]: start }), /a generator/],
      [() => ({ next: start, [Symbol.asyncIterator]: start }), /a cursor/],
      [() => new Observable(), /an Observable.*await lastValueFrom/],
      [async () => ({ rows: new Observable() }), /an Observable/],
      [() => new ObservableWithMethods(), /an Observable/],
      [() => [Object.create(query)], /a lazy query/],
      [() => ({ a: [new Proxy(query, {})] }), /a lazy query/],
    ];
    const recorded = () => node.values("release").at(-1)?.result?.outcome?.value;
    for (const [use, text] of cases) {
      const error = await rejection(client.withLock("a", { recordResult: true }, use));
      assert.equal([codeOf(error), recorded(), node.table.held], ["INVALID", "LockError", []], String(use));
      assert.match(error.message, text);
      assert.match(error.message, /^the function of withLock for "a" returned .*coverReturnedWork: false\. /);
      assert.match(error.message, "The function has already run");
      assert.type(await client.withLock("a", { recordResult: true, coverReturnedWork: false }, use), "object");
      assert.is(recorded(), undefined, String(use));
    }
  }));

test("a finished HTTP response does not keep the lock for a reader that has stopped, but its source does", () =>
  withClient(async (client, node) => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const report = Buffer.alloc(32_000_000);
    const states: string[] = [];
    const slowSource = ({ lock }: Held) =>
      new Readable({
        read() {
          void sleep(20).then(() => {
            states.push(lock.state);
            this.push(states.length === 1 ? "row" : null);
          });
        },
      });
    const cases: readonly (readonly [(response: ServerResponse, held: Held) => unknown, isSent?: false])[] = [
      [(response) => response.end(report), false],
      [(response, held) => slowSource(held).pipe(response)],
    ];
    try {
      for (const [respond, isSent] of cases) {
        const { port } = server.address() as AddressInfo;
        const reader = get({ host: "127.0.0.1", port }, () => {}).on("error", () => {});
        const [, response] = await once(server, "request");
        await client.withLock("a", { recordResult: true }, (held) => respond(response, held));
        assert.is(node.values("release").at(-1)?.result?.outcome?.value, true);
        if (isSent === false) assert.is(response.writableFinished, false);
        reader.destroy();
      }
      assert.equal(states, ["held", "held"]);
    } finally {
      server.close().closeAllConnections();
    }
  }));

test("work that has started beside lazy work ends under the lock, before the refusal", () =>
  withClient(async (client) => {
    let seen = "";
    const use = ({ lock }: Held) => [rows(), sleep(20).then(() => (seen = lock.state))];
    assert.equal([codeOf(await rejection(client.withLock("a", use))), seen], ["INVALID", "held"]);
  }));

test("work is covered beyond the limits of the search, if there is work before it", async () => {
  let hasEnded = false;
  const last = sleep(50).then(() => (hasEnded = true));
  await finishWork([...Array.from({ length: 10_001 }, () => [Promise.resolve()]), [last]], newCover().cover);
  assert.ok(hasEnded);
});

test("an unread stream is returned, with a warning that names it", async () => {
  const cases = [
    [() => Readable.from(["a"]).pipe(new PassThrough()), "await pipeline"],
    [() => Readable.from(["a"]), "unread stream"],
    [() => [new ReadableStream()], "unread stream"],
    [() => Object.assign(Readable.from(["a"]), { next() {} }), "unread stream"],
  ] as const;
  for (const [index, [make, text]] of cases.entries()) {
    const fresh = await freshModule(index);
    const { cover, warnings } = newCover();
    await fresh.finishWork(make(), cover);
    await fresh.finishWork(new ReadableStream(), cover);
    assert.is(warnings.length, 1, text);
    assert.match(warnings.join(), text);
    assert.match(warnings.join(), /^withLock for "a", "b" returns .*, which runs after the release/);
  }
});

test("a Subject, a Redis client, a store and the iterator of a collection are no lazy work", async () => {
  const subject = Object.assign(new Observable(), { next() {} });
  const redis = Object.assign(new EventEmitter(), { subscribe() {} });
  const store = { subscribe() {}, pipe() {}, "@@observable"() {} };
  const { cover, warnings } = newCover();
  const result = await (await freshModule("resources")).finishWork([subject, redis, store, new Map().keys()], cover);
  assert.equal([result, warnings], [returned, []]);
});

test("a process warns once for all its clients, with the logger or else on stderr", () =>
  withNode(async ({ endpoint }) => {
    const outputWith = (logger: string) => {
      const program = `
        import { connect } from ${JSON.stringify(urlOf(`index.${extension}`))};
        for (const [name, coverReturnedWork] of [["off", false], ["first", true], ["second", true]]) {
          const client = await connect("${endpoint}", { ...${JSON.stringify(patient)}, logger: ${logger} });
          const body = await client.withLock(name, { coverReturnedWork }, () => new Response("row").body);
          console.log(await new Response(body).text());
          await client.close();
        }`;
      return promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]);
    };
    const warned = (text: string) => text.match(/lockmgr: withLock for "\w+"/g) ?? [];
    const plain = await outputWith("undefined");
    assert.equal([plain.stdout, warned(plain.stderr)], ["row\nrow\nrow\n", ['lockmgr: withLock for "first"']]);
    const logged = await outputWith("{ warn: console.log }");
    assert.equal([warned(logged.stdout), warned(logged.stderr)], [['lockmgr: withLock for "first"'], []]);
  }));

test("after ten seconds, a warning names the unfinished work, the lock and the option, and the wait goes on", async () => {
  const { cover, warnings, timers } = newCover();
  const child = spawn("cat");
  try {
    const source = new PassThrough();
    const result = [Promise.resolve({ child }), once(child, "exit"), Readable.from(source).resume()];
    const finished = finishWork(result, cover).then(() => child.exitCode);
    await turn();
    assert.equal([warnings, [...timers.values()]], [[], [10_000]]);
    for (const expire of timers.keys()) expire();
    source.end();
    child.stdin.end();
    assert.equal([await finished, timers.size], [0, 0]);
    assert.equal(warnings, [
      `withLock for "a", "b" has waited 10 s for work that its function returned: a promise, a stream, process ${child.pid}. ` +
        "To release the lock when the function ends, set coverReturnedWork: false.",
    ]);
  } finally {
    child.kill();
  }
});

test("a recorded result is that of the function and of all the work that it returns", () =>
  withClient(
    async (client, node) => {
      const broken = () => new PassThrough().on("error", () => undefined).resume();
      const sink = () => new Writable({ write: (_chunk, _encoding, done) => done() });
      const cutOff = (stream: Readable | Writable) => {
        setImmediate(() => stream.destroy());
        return stream;
      };
      const longName = `x${"é".repeat(100)}`;
      const cases: readonly (readonly [use: (held: Held) => unknown, result: unknown])[] = [
        [() => [sleep(1), spawn("true")], true],
        [() => [sleep(1).then(() => Promise.reject(new RangeError("secret"))), new ReadableStream()], "RangeError"],
        [() => spawn("false"), "ChildProcess"],
        [() => broken().destroy(new TypeError("secret")), "TypeError"],
        [() => Readable.from("a").pipe(sink()), true],
        [() => Readable.from("a").resume(), true],
        [() => Readable.from("a").pipe(broken()), true],
        [() => cutOff(broken().pipe(sink())), undefined],
        [() => cutOff(new Readable({ read: () => undefined }).resume()), undefined],
        [() => cutOff(new PassThrough().pause().end("unread")), undefined],
        [() => new Worker("", { eval: true }), true],
        [() => new Worker("process.exit(3)", { eval: true }), "Worker"],
        [() => new ReadableStream(), undefined],
        [() => [sleep(1, [new URL("a:b")])], true],
        [() => [new URL("a:b"), spawn("false")], "ChildProcess"],
        [({ lock }) => lock.release(), undefined],
        [() => [Promise.reject(new Proxy({}, { get: () => assert.unreachable() }))], "object"],
        [() => Promise.reject("secret"), "string"],
        [() => Promise.reject(null), "object"],
        [() => Promise.reject({ constructor: { name: longName } }), longName.slice(0, 64)],
      ];
      for (const [use, result] of cases) {
        await client.withLock("a", { recordResult: true }, use).catch(() => undefined);
        assert.is(node.values("release").at(-1)?.result?.outcome?.value, result, String(use));
      }
      assert.is(node.all("release").length, cases.length);
    },
    { ...patient, logger: { warn: () => undefined } },
  ));

test("a request leaves no result until its response has been read", () =>
  withClient(
    async (client, node) => {
      const server = createServer().listen(0, "127.0.0.1");
      await once(server, "listening");
      const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
      const unanswered = () => get(address).on("error", () => undefined);
      // Like the response of axios, which contains its request and its form.
      const answered = (agent: Agent | false) => async () => {
        server.once("request", (_, response) => response.end());
        const sent = get({ ...address, agent });
        await once((await once(sent, "response"))[0].resume(), "end");
        return { request: sent, form: Object.assign(new Stream(), { write: () => true }) };
      };
      const upload = () => Readable.from("a").pipe(request({ ...address, method: "PUT" }).on("error", () => undefined));
      const cases: readonly (readonly [use: () => unknown, result: unknown])[] = [
        [answered(new Agent({ keepAlive: true })), true],
        [answered(false), true],
        [unanswered, undefined],
        [upload, undefined],
      ];
      try {
        for (const [use] of cases) await client.withLock("a", { recordResult: true }, use);
        assert.equal(
          node.values("release").map(({ result }) => result?.outcome?.value),
          cases.map(([, result]) => result),
        );
        const fresh: { finishWork: typeof finishWork } = await import(
          `${urlOf(`locks/returned-work.${extension}`)}?request`
        );
        const { cover, warnings } = newCover();
        await fresh.finishWork(unanswered().destroy(), cover);
        assert.equal(warnings, []);
        await fresh.finishWork(unanswered(), cover);
        assert.match(warnings.join(), "an HTTP request");
      } finally {
        server.close().closeAllConnections();
      }
    },
    { ...patient, logger: { warn: () => undefined } },
  ));

test("work that the lock does not cover has a result only if it has ended", () =>
  withClient(async (client, node) => {
    const ended = async (command: string) => {
      const child = spawn(command);
      await once(child, "exit");
      return child;
    };
    const cases: readonly (readonly [use: () => unknown, result: unknown])[] = [
      [() => ({ rows: [1] }), true],
      [() => ended("true"), true],
      [() => ended("false"), "ChildProcess"],
      [() => spawn("true"), undefined],
      [() => [sleep(1)], undefined],
      [() => Readable.from("a").resume(), undefined],
      [rows, undefined],
    ];
    for (const [use, result] of cases) {
      await client.withLock("a", { recordResult: true, coverReturnedWork: false }, use);
      assert.is(node.values("release").at(-1)?.result?.outcome?.value, result, String(use));
    }
  }, patient));

test("a function that returns has succeeded, whatever its value", async () => {
  const start = () => assert.unreachable("the client has run code of the value");
  const values = [
    undefined,
    new (class Entity {})(),
    new (class Rows extends Array {})(),
    new Response("text"),
    runInNewContext("[{ a: new Map() }]"),
    start,
    { subscribe: start },
    Object.defineProperty({}, "rows", { get: start }),
    new Proxy({}, {}),
    new Array(1_000_001),
  ];
  for (const coverReturnedWork of [true, false]) {
    const warnings: string[] = [];
    await withClient(
      async (client, node) => {
        for (const value of values) await client.withLock("a", { recordResult: true }, () => value);
        assert.equal(
          node.values("release").map(({ result }) => result?.outcome?.value),
          values.map(() => true),
        );
      },
      { ...patient, coverReturnedWork, logger: { warn: (message) => void warnings.push(message) } },
    );
    assert.equal(warnings, []);
  }
});

test("an entry that outlives the first block and releases itself leaves no result", () =>
  withClient(async (client, node) => {
    let entry: Promise<unknown> = Promise.resolve();
    await client.withLock("a", { recordResult: true }, async ({ lock: first }) => {
      await new Promise<void>((entered) => {
        entry = client.withLock("a", { within: first, reentrant: true }, async ({ lock }) => {
          entered();
          while (first.state === "held") await turn();
          await lock.release();
          throw new RangeError("secret");
        });
      });
    });
    assert.instance(await rejection(entry), RangeError);
    assert.equal(
      node.values("release").map(({ result }) => result),
      [undefined],
    );
  }, patient));

test("coverReturnedWork of a call overrides that of the client", async () => {
  for (const ofClient of [true, false]) {
    await withClient(
      async (client, node) => {
        for (const options of [{}, { coverReturnedWork: true }, { coverReturnedWork: false }]) {
          if (options.coverReturnedWork ?? ofClient) {
            const [state] = await client.withLock("a", options, ({ lock }) => [sleep(20).then(() => lock.state)]);
            assert.is(await state, "held");
          } else {
            const job = { done: new Promise(() => undefined) };
            assert.is(await client.withLock("a", options, async () => job), job);
          }
          assert.equal(node.table.held, []);
        }
      },
      { ...patient, coverReturnedWork: ofClient },
    );
  }
});

test("coverReturnedWork must be a boolean", () =>
  withClient(async (client, node) => {
    const options = { coverReturnedWork: "false" as unknown as boolean };
    for (const call of [() => connect(node.endpoint, options), () => client.withLock("a", options, () => 1)]) {
      const error = await rejection(call());
      assert.is(codeOf(error), "INVALID");
      assert.match(String(error), 'coverReturnedWork must be true or false, not "false"');
    }
    assert.is(node.all("acquire").length, 0);
  }));

test.run();
