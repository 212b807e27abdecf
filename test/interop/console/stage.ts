// Starts real programs for the console to look at: the client libraries in their drivers, and `lockmgr run`. Raw HTTP
// requests cannot replace them, because a library chooses the owners, leases, tasks and nesting itself.

import { equal } from "node:assert/strict";
import { lockmgr, type Running, startCommand } from "../../cli/commands.ts";
import { Missing } from "../../support/needs.ts";
import { at } from "../../support/nodes/cluster.ts";
import type { Site } from "../../support/nodes/node-process.ts";
import { patienceMs, until } from "../../support/patience.ts";
import { type Command, type Driver, type LockFields, startDriver } from "../clients/driver.ts";
import { languages } from "../clients/languages.ts";
import { type Call, callsTo, pathOf } from "./requests.ts";

export type Language = keyof typeof languages;
type Options = Partial<LockFields>;

export interface Program {
  readonly pid: number;
  readonly send: Driver["send"];
  readonly signal: Driver["signal"];
  /** Runs a command that must succeed. Returns its id, for `inside` and `unlock`. */
  readonly execute: (command: Command) => Promise<number>;
  /** Enters a block of the lock, and stays in it. */
  readonly hold: (lock: string, options?: Options) => Promise<number>;
  /** Resolves when the request is in the queue of the lock. */
  readonly waitFor: (lock: string, options?: Options) => Promise<void>;
}

export interface Stage {
  readonly call: Call;
  /** Without a name, a client has its default owner. */
  readonly start: (language?: Language, name?: string) => Promise<Program>;
  /** Starts `lockmgr run` with a command that hangs. Each further lock is that of a nested run. */
  readonly run: (locks: readonly string[], options?: { flags?: readonly string[]; name?: string }) => Running;
  readonly untilQueued: (lock: string, length: number) => Promise<void>;
  readonly untilHeld: (lock: string) => Promise<void>;
}

/** What the name of a program becomes: its owner, or its host name and thereby a part of its default owner. */
type Naming = "owner" | "host";

const ttlMs = 120_000;

const onHost = (name: string): string[] => [
  ...["unshare", "--map-root-user", "--uts"],
  ...["sh", "-c", 'hostname "$0" && exec "$@"', name],
];

/** All programs are killed when `use` ends. If one of them ends by itself, this fails. */
export async function withStage(
  sites: readonly Site[],
  use: (stage: Stage) => Promise<void>,
  naming: Naming = "owner",
): Promise<void> {
  const call = callsTo(at(sites, 0).http);
  const endpoints = sites.map(({ grpc }) => grpc).join();
  const [drivers, runs]: [Driver[], Running[]] = [[], []];
  let fail: (error: Error) => void;
  const failed = new Promise<never>((_, reject) => {
    fail = reject;
  });
  const identityOf = (name?: string): { wrapper: string[]; owner?: string } =>
    name === undefined ? { wrapper: [] } : naming === "host" ? { wrapper: onHost(name) } : { wrapper: [], owner: name };
  const start: Stage["start"] = async (language = "typescript", name = undefined) => {
    const { command, reason } = await languages[language].driver();
    if (command === null) throw new Missing(reason);
    const { wrapper, ...owner } = identityOf(name);
    const driver = startDriver([...wrapper, ...command], (error) => fail(new Error(`${error}\n${driver.stderr()}`)));
    drivers.push(driver);
    const program = programOf(driver, call);
    await program.execute({ op: "connect", endpoints, ttlMs, connectTimeoutMs: patienceMs, ...owner });
    return program;
  };
  const run: Stage["run"] = (locks, { flags = [], name } = {}) => {
    const { wrapper, owner } = identityOf(name);
    const options = ["--ttl", `${ttlMs}ms`, ...flags, ...(owner === undefined ? [] : ["--owner", owner])];
    const words = locks.flatMap((lock) => [...lockmgr, "run", lock, ...options, "--"]).slice(lockmgr.length);
    runs.push(startCommand([...words, "sleep", "3600"], { LOCKMGR_ENDPOINTS: endpoints }, wrapper));
    return at(runs, runs.length - 1);
  };
  const untilHeld: Stage["untilHeld"] = (lock) =>
    until(`${lock} is held`, async () => (await call(pathOf(lock))).lock.holders.length > 0);
  try {
    await Promise.race([use({ call, start, run, untilHeld, untilQueued: (...args) => queued(call, ...args) }), failed]);
  } finally {
    for (const { signal } of runs) signal("SIGKILL");
    await Promise.all([...drivers.map(({ kill }) => kill()), ...runs.map(({ ended }) => ended)]);
  }
}

const queueLength = async (call: Call, lock: string): Promise<number> => (await call(pathOf(lock))).lock.queue_length;

const queued = (call: Call, lock: string, length: number): Promise<void> =>
  until(`${length} requests wait for ${lock}`, async () => (await queueLength(call, lock)) >= length);

function programOf({ pid, send, signal }: Driver, call: Call): Program {
  const execute: Program["execute"] = async (command) => {
    const { id, response } = send(command);
    const { error, message } = await response;
    equal(error, undefined, message);
    return id;
  };
  return {
    pid,
    send,
    signal,
    execute,
    hold: (lock, options) => execute({ op: "lock", names: [lock], ...options }),
    waitFor: async (lock, options) => {
      const before = await queueLength(call, lock);
      send({ op: "lock", names: [lock], ...options });
      await queued(call, lock, before + 1);
    },
  };
}
