// The TCP relay between the clients of a test and the node. While it is cut off, it passes nothing on and refuses
// nothing. It runs in a thread of its own, so leases are renewed while a test blocks its event loop.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { parentPort, Worker, workerData } from "node:worker_threads";
import type { HostAndPort } from "./server.cts";

export interface Relay {
  readonly endpoint: string;
  readonly setCutOff: (isCutOff: boolean) => void;
  readonly close: () => Promise<unknown>;
  /** Lets the process end while the relay runs. */
  readonly unref: () => void;
}

export async function startRelay(target: HostAndPort): Promise<Relay> {
  // Counts each cut-off and each reconnection, so it is odd in between.
  const changes = new Int32Array(new SharedArrayBuffer(4));
  // Node.js crashes when it copies the environment itself, and the name of a variable is not UTF-8.
  const worker = new Worker(__filename, { workerData: { lockmgrRelay: target, changes }, execArgv: [], env: {} });
  const [port] = await once(worker, "message");
  return {
    endpoint: `127.0.0.1:${port}`,
    setCutOff: (isCutOff) => void Atomics.add(changes, 0, Number(isCutOff !== isOdd(changes))),
    close: () => worker.terminate(),
    unref: () => worker.unref(),
  };
}

const isOdd = (changes: Int32Array): boolean => Atomics.load(changes, 0) % 2 === 1;

function serve(target: HostAndPort, changes: Int32Array): void {
  /** A connection does not outlast a cut-off. Otherwise old requests could arrive after a reset. */
  function pass(from: Socket, to: Socket): void {
    const begun = Atomics.load(changes, 0) & ~1;
    const end = (): unknown => (isOdd(changes) ? setTimeout(end, 10) : to.destroySoon());
    from.on("data", (chunk) => (Atomics.load(changes, 0) === begun ? to.write(chunk) : end()));
    from.on("error", () => undefined).on("close", end);
  }
  const server = createServer({ noDelay: true }, (client) => {
    const node = connect({ ...target, noDelay: true });
    pass(client, node);
    pass(node, client);
  });
  server.listen(0, "127.0.0.1", () => parentPort?.postMessage((server.address() as AddressInfo).port));
}

if (workerData?.lockmgrRelay !== undefined) serve(workerData.lockmgrRelay, workerData.changes);
