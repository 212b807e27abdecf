// One driver serves check after check, because its start costs more than most checks. Each check connects a new client.

import { type Driver, type Response, startDriver } from "./driver.ts";

/** What one check gets of a driver. `stderr` has only the output since the loan began. */
export interface Loan extends Driver {
  /** Rejects if the driver ends by itself. */
  readonly crash: Promise<never>;
  /** Closes the client, and leaves its blocks. Returns whether the driver is as it was before the loan. */
  readonly tidy: () => Promise<boolean>;
}

export class ReusedDriver {
  readonly command: readonly string[];
  #process: { readonly driver: Driver; readonly crash: Promise<never> } | null = null;

  constructor(command: readonly string[]) {
    this.command = command;
  }

  /** Empty unless the driver runs. */
  pids(): number[] {
    return this.#process === null ? [] : [this.#process.driver.pid];
  }

  /** Starts the driver if necessary. */
  lend(): Loan {
    this.#process ??= started(this.command);
    const { driver, crash } = this.#process;
    const stderrBefore = driver.stderr().length;
    const openRequests = new Map<number, Promise<Response>>();
    let clients = 0;
    const send: Driver["send"] = (command) => {
      const sent = driver.send(command);
      if (command.op === "lock") openRequests.set(sent.id, sent.response);
      if (command.op === "unlock") openRequests.delete(command.lock);
      void sent.response.then(({ error }) => {
        if (command.op === "connect" && error === undefined) clients += 1;
        if (command.op === "close") clients = Math.max(0, clients - 1);
      });
      return sent;
    };
    const tidy = async () => {
      if (this.#process === null) return false;
      // Closing ends the waits, but waits for the blocks (E3).
      const closed = clients > 0 && send({ op: "close" }).response;
      const left = [...openRequests].map(async ([lock, response]) => {
        if ((await response).token !== undefined) await send({ op: "unlock", lock }).response;
      });
      await Promise.all([closed, ...left]);
      return clients === 0;
    };
    return { ...driver, send, stderr: () => driver.stderr().slice(stderrBefore), kill: () => this.stop(), crash, tidy };
  }

  async stop(): Promise<void> {
    const driver = this.#process?.driver;
    this.#process = null;
    await driver?.kill();
  }
}

function started(command: readonly string[]): { readonly driver: Driver; readonly crash: Promise<never> } {
  let fail: (error: Error) => void;
  const crash = new Promise<never>((_, reject) => {
    fail = reject;
  });
  // Between two checks nothing waits for it. The next one then fails.
  crash.catch(() => undefined);
  return { driver: startDriver(command, (error) => fail(error)), crash };
}
