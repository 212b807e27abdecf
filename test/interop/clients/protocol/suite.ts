// Plays the rules of docs/internals/PROTOCOL.md to the clients.

import type { Report } from "../../../support/report.ts";
import { despiteStalls } from "../../../support/stalls.ts";
import { languages } from "../languages.ts";
import { ReusedDriver } from "../reuse.ts";
import { play, type Script } from "./script.ts";
import { batchScripts } from "./scripts/batches.ts";
import { closingScripts } from "./scripts/closing.ts";
import { comparisonScripts } from "./scripts/comparisons.ts";
import { connectionScripts } from "./scripts/connections.ts";
import { credentialScripts } from "./scripts/credentials.ts";
import { fieldScripts } from "./scripts/fields.ts";
import { handOverScripts } from "./scripts/hand-over.ts";
import { lapseScripts } from "./scripts/lapses.ts";
import { leaseScripts } from "./scripts/leases.ts";
import { lockScripts } from "./scripts/locks.ts";
import { moveScripts } from "./scripts/moves.ts";
import { reentranceScripts } from "./scripts/reentrance.ts";
import { requestScripts } from "./scripts/requests.ts";
import { resultScripts } from "./scripts/results.ts";
import { watchScripts } from "./scripts/watches.ts";
import { withinScripts } from "./scripts/within.ts";

export const scripts: readonly Script[] = [
  ...connectionScripts,
  ...credentialScripts,
  ...leaseScripts,
  ...lapseScripts,
  ...closingScripts,
  ...moveScripts,
  ...requestScripts,
  ...batchScripts,
  ...watchScripts,
  ...comparisonScripts,
  ...lockScripts,
  ...resultScripts,
  ...handOverScripts,
  ...reentranceScripts,
  ...withinScripts,
  ...fieldScripts,
];

/** Scripts mostly wait. */
const concurrency = 10;

const warmUp: Script = { rule: "a lock is granted", run: async ({ hold }) => void (await hold("a")) };

/** Plays one script after another. They share a driver until one fails. */
export class Player {
  readonly #driver: ReusedDriver;
  readonly #client: string;

  constructor(command: readonly string[], client = "client") {
    this.#driver = new ReusedDriver(command);
    this.#client = client;
  }

  /** Starts the driver if necessary, and lets it load its code, which would otherwise distort the times of a script. */
  async start(): Promise<void> {
    if (this.#driver.pids().length === 0) await this.#playOnce(warmUp);
  }

  play(script: Script): Promise<void> {
    return despiteStalls(`${this.#client}: ${script.rule}`, () => this.#playOnce(script), {
      pids: () => this.#driver.pids(),
      prepare: async (isRepeat) => {
        if (isRepeat) await this.stop();
        await this.start();
      },
    });
  }

  stop(): Promise<void> {
    return this.#driver.stop();
  }

  async #playOnce(script: Script): Promise<void> {
    try {
      await play(script, this.#driver.lend());
    } catch (error) {
      await this.stop();
      throw error;
    }
  }
}

/** Plays the rules whose name contains `word`, such as "go: C4". */
export async function runProtocol(report: Report, word: string): Promise<void> {
  const chosen = Object.entries(languages)
    .map(([name, { driver }]) => ({
      name,
      driver,
      own: scripts.filter(({ rule, notFor }) => name !== notFor && `${name}: ${rule}`.includes(word)),
    }))
    .filter(({ own }) => own.length > 0);
  if (chosen.length === 0) throw new Error(`no rule of the protocol contains "${word}"`);
  for (const { name, driver, own } of chosen) {
    const { command, reason } = await driver();
    if (command === null) {
      report.skip(`the protocol of the ${name} client`, reason);
      continue;
    }
    const players = own.slice(0, concurrency).map(() => new Player(command, name));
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
