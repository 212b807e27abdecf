// Plays the rules of docs/internals/PROTOCOL.md to the clients.

import { monitorEventLoopDelay } from "node:perf_hooks";
import type { Report } from "../../../support/report.ts";
import { type Driver, startDriver } from "../driver.ts";
import { languages } from "../languages.ts";
import { play, type Script } from "./script.ts";
import { batchScripts } from "./scripts/batches.ts";
import { closingScripts } from "./scripts/closing.ts";
import { comparisonScripts } from "./scripts/comparisons.ts";
import { connectionScripts } from "./scripts/connections.ts";
import { leaseScripts } from "./scripts/leases.ts";
import { lockScripts } from "./scripts/locks.ts";
import { moveScripts } from "./scripts/moves.ts";
import { requestScripts } from "./scripts/requests.ts";
import { watchScripts } from "./scripts/watches.ts";

export const scripts: readonly Script[] = [
  ...connectionScripts,
  ...leaseScripts,
  ...closingScripts,
  ...moveScripts,
  ...requestScripts,
  ...batchScripts,
  ...watchScripts,
  ...comparisonScripts,
  ...lockScripts,
];

/** Scripts mostly wait. */
const concurrency = 10;
/** A client that breaks a rule fails in all runs. */
const runsMax = 3;
/** A pause of this process from which the client may rightly have taken the node for silent. */
const stallMs = 1_000;

const warmUp: Script = { rule: "a lock is granted", run: async ({ hold }) => void (await hold("a")) };

/** Plays one script after another. They share a driver until one fails, because its start costs more than a script. */
export class Player {
  readonly #command: readonly string[];
  #process: { readonly driver: Driver; readonly crash: Promise<never> } | null = null;

  constructor(command: readonly string[]) {
    this.#command = command;
  }

  /** Starts the driver if necessary, and lets it load its code, which would otherwise distort the times of a script. */
  async start(): Promise<{ readonly driver: Driver; readonly crash: Promise<never> }> {
    if (this.#process !== null) return this.#process;
    let fail: (error: Error) => void;
    const crash = new Promise<never>((_, reject) => {
      fail = reject;
    });
    const driver = startDriver(this.#command, (error) => fail(error));
    this.#process = { driver, crash };
    await play(warmUp, driver, crash);
    return { driver, crash };
  }

  /** Repeats a failed script only if it is timed, or if this process has stalled. */
  async play(script: Script): Promise<void> {
    for (let run = 1; ; run++) {
      const delays = monitorEventLoopDelay({ resolution: 100 });
      delays.enable();
      try {
        const { driver, crash } = await this.start();
        return await play(script, driver, crash);
      } catch (error) {
        await this.stop();
        if (run === runsMax || !(script.isTimed || delays.max / 1e6 > stallMs)) throw error;
        console.log(`again ${script.rule}: ${(error as Error).message.split("\n")[0]}`);
      } finally {
        delays.disable();
      }
    }
  }

  async stop(): Promise<void> {
    await this.#process?.driver.kill();
    this.#process = null;
  }
}

/** Plays the rules whose name contains `word`, such as "go: C4". */
export async function runProtocol(report: Report, word: string): Promise<void> {
  const chosen = Object.entries(languages)
    .map(([name, { driver }]) => ({
      name,
      driver,
      own: scripts.filter(({ rule }) => `${name}: ${rule}`.includes(word)),
    }))
    .filter(({ own }) => own.length > 0);
  if (chosen.length === 0) throw new Error(`no rule of the protocol contains "${word}"`);
  for (const { name, driver, own } of chosen) {
    const { command, reason } = await driver();
    if (command === null) {
      report.skip(`the protocol of the ${name} client`, reason);
      continue;
    }
    const players = own.slice(0, concurrency).map(() => new Player(command));
    // The loops share one iterator, so each script runs once.
    const queue = own.values();
    const playAll = async (player: Player) => {
      for (const script of queue) await report.rule(`${name}: ${script.rule}`, () => player.play(script));
    };
    try {
      await Promise.all(players.map((player) => player.start()));
      await Promise.all(players.map(playAll));
    } finally {
      await Promise.all(players.map((player) => player.stop()));
    }
  }
}
