// The driver of the TypeScript SDK. `driver.ts` describes the commands.

import { AsyncLocalStorage } from "node:async_hooks";
import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import { context, defaultTextMapGetter, ROOT_CONTEXT } from "@opentelemetry/api";
import { W3CTraceContextPropagator } from "@opentelemetry/core";
import {
  type Assignment,
  acquireTicket,
  type Client,
  connect,
  createClient,
  type Held,
  type Leadership,
  type Lock,
  LockError,
  type LockEvent,
  type Observation,
  type Observer,
  releaseTicket,
  type Wanted,
  type WatchFilter,
  type YieldAsked,
} from "../../../src/client/index.ts";
import type {
  Behaviour,
  CampaignFields,
  Command,
  ConnectFields,
  Enclosed,
  LockFields,
  ModeFields,
  Response,
  WatchFields,
  Workers,
} from "./driver.ts";

interface Block {
  readonly lock: Lock;
  readonly signal: AbortSignal;
  readonly leave: (throws?: true) => Promise<void>;
  /** Calls a function inside the block. */
  readonly run: <Result>(use: () => Result) => Result;
}

interface Reader {
  readonly next: () => Promise<Response>;
  readonly stop: () => Promise<unknown>;
}

interface Loop {
  behaviour: Behaviour;
  readonly runs: { readonly partition: number; readonly assignment: Assignment; hasEnded: boolean }[];
}

class JobFailed extends Error {}

let client: Client;
let disconnections = 0;
const warnings: string[] = [];
const observed: Observation[] = [];
const observing = new EventEmitter();
let tracing: Promise<void> | undefined;
const waits = new Map<number, AbortController>();
const blocks = new Map<number, Block>();
const leaderships = new Map<number, Leadership>();
const asked = new Map<number, Promise<YieldAsked>>();
const loops = new Map<number, Loop>();
const readers = new Map<number, Reader>();

createInterface(process.stdin)
  .on("line", async (line) => {
    const { id, traceparent, ...command } = JSON.parse(line);
    const response = await inTrace(traceparent, () => execute(id, command)).catch(failure);
    console.log(JSON.stringify({ id, ...response }));
  })
  .on("close", () => process.exit(0));

/** Tracing is set up only when it is needed, so that all other scenarios run without it. */
async function inTrace(traceparent: string | undefined, run: () => Promise<Response>): Promise<Response> {
  if (traceparent === undefined) return run();
  tracing ??= import("../../support/tracing.ts").then(({ registerTracing }) => void registerTracing());
  await tracing;
  const parent = new W3CTraceContextPropagator().extract(ROOT_CONTEXT, { traceparent }, defaultTextMapGetter);
  return context.with(parent, run);
}

function followYields(id: number, lock: Lock): void {
  const first = new Promise<YieldAsked>((tell) => lock.on("yield", tell));
  asked.set(id, first);
  lock.on("yield", (request) => asked.set(id, Promise.resolve(request)));
}

function failure(error: unknown): Response {
  if (!(error instanceof LockError)) throw error;
  const { code, message, details } = error;
  return { error: code, message, reason: details.reason, holder: details.holder?.owner };
}

async function execute(id: number, command: Command): Promise<Response> {
  const { op: _, ...fields } = command;
  switch (command.op) {
    case "connect":
      client = await open(fields as ConnectFields);
      disconnections = 0;
      client.on("disconnected", ({ message }) => {
        disconnections += 1;
        console.error(`disconnected: ${message}`);
      });
      return {};
    case "lock":
      return inBlock(command.inside, async () => {
        if (command.isWorker) await turn();
        return enter(id, withNamedEntry(fields as LockFields));
      });
    case "detach": {
      const { op: _op, names, forMs, inside, ...rest } = command;
      const options: object = { ...withMode(rest), ...enclosed(rest), signal: cancellable(id) };
      return { ticket: await inBlock(inside, () => acquireTicket(client, wantedOf(names), forMs, options)) };
    }
    case "releaseTicket":
      await releaseTicket(client, command.ticket);
      return {};
    case "unlock":
      await blockOf(command).leave(command.throws);
      return {};
    case "cancel":
      waits.get(command.lock)?.abort();
      return {};
    case "state":
      return { held: !signalOf(command).aborted };
    case "lost": {
      const signal = signalOf(command);
      if (!signal.aborted) await once(signal, "abort");
      return { reason: failure(signal.reason).reason, ...(command.withMessage && { message: signal.reason.message }) };
    }
    case "atRisk": {
      const { lock } = blocks.get(command.lock) ?? leadershipOf(command);
      while (lock.state !== "at-risk") await new Promise((resolve) => lock.on("state", resolve));
      return {};
    }
    case "asked":
      return { yielding: await (asked.get(command.lock) as Promise<YieldAsked>) };
    case "campaign":
      return campaign(id, fields as CampaignFields);
    case "lead": {
      const { op: _op, name, fails: _fails, returns: _returns, lingers: _lingers, ...options } = command;
      const run = addLoop(id, command);
      await client.runAsLeader(name, { ...options, signal: cancellable(id) }, (assignment) => run(0, assignment));
      return {};
    }
    case "share":
      await client.sharePartitions(command.group, command.count, { signal: cancellable(id) }, addLoop(id, command));
      return {};
    case "behave":
      loopOf(command).behaviour = command;
      return {};
    case "runs":
      return {
        runs: loopOf(command).runs.map(({ partition, assignment: { token, signal }, hasEnded }) => ({
          partition,
          token,
          mustStop: signal.aborted,
          hasEnded,
        })),
      };
    case "proclaim":
      await leadershipOf(command).proclaim(command.value);
      return {};
    case "resign":
      await leadershipOf(command).resign();
      return {};
    case "watch":
      return watch(id, fields as WatchFields);
    case "observe":
      return addReader(id, client.observe(command.name), (leader) => ({ leader }));
    case "next":
      return readerOf(command).next();
    case "stop":
      await readerOf(command).stop();
      return {};
    case "check":
      return check(command.name);
    case "verify": {
      const { current, holder } = await client.verify(command.name, command.token);
      return { current, holder: holder?.owner };
    }
    case "disconnections":
      return { disconnections };
    case "warnings":
      return { warnings: warnings.splice(0) };
    case "observed":
      while (observed.length < command.count) await once(observing, "event");
      return { observed: observed.splice(0) };
    case "block":
      stayBusy(command.ms);
      return {};
    case "close":
      await inBlock(command.inside, () => client.close());
      return {};
  }
}

const blockOf = ({ lock }: { readonly lock: number }) => blocks.get(lock) as Block;
const inBlock = <Result>(lock: number | undefined, use: () => Result): Result =>
  lock === undefined ? use() : blockOf({ lock }).run(use);
const leadershipOf = ({ lock }: { readonly lock: number }) => leaderships.get(lock) as Leadership;
const signalOf = (command: { readonly lock: number }) => (blocks.get(command.lock) ?? leadershipOf(command)).signal;
const loopOf = ({ lock }: { readonly lock: number }) => loops.get(lock) as Loop;
const readerOf = ({ watch }: { readonly watch: number }) => readers.get(watch) as Reader;

function cancellable(id: number): AbortSignal {
  const wait = new AbortController();
  waits.set(id, wait);
  return wait.signal;
}

const withMode = ({ shared, ...fields }: ModeFields) => ({ ...fields, ...(shared && { mode: "shared" }) });
const enclosed = ({ within }: Enclosed) =>
  within !== undefined && {
    within:
      leaderships.get(within) ?? loops.get(within)?.runs.at(-1)?.assignment.lock ?? blockOf({ lock: within }).lock,
  };

function withNamedEntry({ reentrant, ...fields }: LockFields): LockFields {
  const within = fields.within ?? (reentrant ? fields.inside : undefined);
  if (within === undefined) return fields;
  return { ...fields, within, ...(reentrant !== undefined && { reentrant }) };
}

function wantedOf(names: LockFields["names"]): string | Wanted[] {
  const wanted = names.map((name) => (typeof name === "string" ? name : withMode(name))) as Wanted[];
  return wanted.length === 1 && typeof wanted[0] === "string" ? wanted[0] : wanted;
}

const stayBusy = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

function newObserver(firstMs: number, throws: boolean): Observer {
  let ms = firstMs;
  observed.length = 0;
  return (event) => {
    observed.push(event);
    observing.emit("event");
    stayBusy(ms);
    ms = 0;
    if (throws && event.kind === "request") throw new RangeError("a broken observer");
    return throws ? Promise.reject(new RangeError("a broken observer")) : undefined;
  };
}

async function open(fields: ConnectFields): Promise<Client> {
  const { endpoints = [], isLazy, hasLogger, caFile, certFile, keyFile, ...rest } = fields;
  const { hasObserver, observerMs = 0, observerThrows = false, reentrant: _, ...options } = rest;
  const observer = hasObserver && { observer: newObserver(observerMs, observerThrows) };
  const logger = { warn: (message: string) => void warnings.push(message) };
  const tls = caFile !== undefined && { caFile, ...(certFile && { certFile }), ...(keyFile && { keyFile }) };
  const all = { ...options, tls, ...(hasLogger && { logger }), ...observer };
  return isLazy ? createClient(endpoints, all) : connect(endpoints, all);
}

async function work({ name, count }: NonNullable<Workers["workers"]>): Promise<void> {
  await Promise.all(Array.from({ length: count }, () => client.withLock(name, () => undefined)));
}

/** An exception in a listener is an uncaught exception of the program, which only a handler lets it survive. */
function addBrokenCallbacks(lock: Lock): void {
  const broken = new RangeError("a broken callback");
  const fail = () => {
    throw broken;
  };
  process.on("uncaughtException", (error) => {
    if (error !== broken) throw error;
  });
  client.on("disconnected", fail);
  client.on("reconnected", fail);
  lock.on("state", fail);
  lock.on("yield", fail);
  lock.signal.addEventListener("abort", fail);
}

async function withPlainLock(name: string, options: object, use: (held: Held) => Promise<void>): Promise<void> {
  const lock = await client.acquire(name, options);
  await use({ lock, token: lock.token, signal: lock.signal }).finally(lock.release);
}

function enter(
  id: number,
  {
    names,
    nested,
    workers,
    hasBrokenCallbacks,
    isPlain,
    inside: _,
    isWorker: _isWorker,
    after: _after,
    ...fields
  }: LockFields,
): Promise<Response> {
  const options = { ...withMode(fields), ...enclosed(fields), signal: cancellable(id) };
  return new Promise((respond, reject) => {
    const stay = ({ token, signal, lock }: Held) =>
      new Promise<void>((resolve, fail) => {
        const leave = (throws?: true) => {
          if (throws) fail(new JobFailed("secret"));
          else resolve();
          return result.catch((error) => {
            if (!(error instanceof JobFailed)) throw error;
          });
        };
        blocks.set(id, { lock, signal, leave, run: AsyncLocalStorage.snapshot() });
        if (hasBrokenCallbacks) addBrokenCallbacks(lock);
        followYields(id, lock);
        respond({ token });
      });
    // The casts let invalid arguments through, which the SDK must reject itself.
    const result = (isPlain ? withPlainLock : client.withLock)(
      wantedOf(names) as string,
      options as object,
      async (held) => {
        if (workers !== undefined) await work(workers);
        return nested === undefined ? stay(held) : client.withLock(nested, stay);
      },
    );
    result.catch(reject);
  });
}

async function campaign(id: number, { name, workers, ...fields }: CampaignFields): Promise<Response> {
  const options: object = { ...fields, ...enclosed(fields), signal: cancellable(id) };
  const leadership = await client.elect(name, options);
  leaderships.set(id, leadership);
  followYields(id, leadership.lock);
  if (workers !== undefined) await work(workers);
  return { token: leadership.token };
}

/** Returns the work. */
function addLoop(id: number, behaviour: Behaviour): (partition: number, assignment: Assignment) => Promise<void> {
  const loop: Loop = { behaviour, runs: [] };
  loops.set(id, loop);
  return async (partition, assignment) => {
    const { signal } = assignment;
    const run: Loop["runs"][number] = { partition, assignment, hasEnded: false };
    loop.runs.push(run);
    try {
      while (!signal.aborted) {
        if (loop.behaviour.fails?.includes(partition)) throw new JobFailed("broken work");
        if (loop.behaviour.returns) return;
        await sleep(20, undefined, { signal }).catch(() => undefined);
      }
      while (loop.behaviour.lingers) await sleep(20);
    } finally {
      run.hasEnded = true;
    }
  };
}

function watch(id: number, { name, afterRevision, ...fields }: WatchFields): Response {
  const filter = { ...fields, ...(name !== undefined && { lock: name }) } as WatchFilter;
  const events = client.watch(filter, afterRevision === undefined ? {} : { afterRevision });
  return addReader(id, events, ({ spanMs: _span, principal: _principal, at: _at, ...event }: LockEvent) => ({ event }));
}

function addReader<Item>(id: number, items: AsyncIterable<Item>, respond: (item: Item) => Response): Response {
  const iterator = items[Symbol.asyncIterator]();
  readers.set(id, {
    next: async () => {
      const { done, value } = await iterator.next();
      return done ? { ended: true } : respond(value);
    },
    stop: async () => iterator.return?.(),
  });
  return {};
}

async function check(name: string): Promise<Response> {
  const { holders, delays, queueLength, limit } = await client.check(name);
  return {
    holders: holders.map(({ owner, leaseId, token, mode, permits, metadata }) => ({
      owner,
      leaseId,
      token,
      mode,
      permits,
      metadata,
    })),
    delays: delays.map(({ owner, token }) => ({ owner, token })),
    queueLength,
    limit,
  };
}
