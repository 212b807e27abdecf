// The TCP relay between the clients of a test and the node. While it is cut off, it passes nothing on and refuses
// nothing. It runs in a thread of its own, so leases are renewed while a test blocks its event loop.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, Worker, workerData } from "node:worker_threads";
import type { HostAndPort } from "./server.cts";

export interface Relay {
  readonly endpoint: string;
  readonly setCutOff: (isCutOff: boolean) => void;
  readonly close: () => Promise<unknown>;
}

export async function startRelay(target: HostAndPort): Promise<Relay> {
  const cutOff = new Int32Array(new SharedArrayBuffer(4));
  const worker = new Worker(__filename, { workerData: { lockmgrRelay: target, cutOff }, execArgv: [] });
  const [port] = await once(worker, "message");
  return {
    endpoint: `127.0.0.1:${port}`,
    setCutOff: (isCutOff) => void Atomics.store(cutOff, 0, Number(isCutOff)),
    close: () => worker.terminate(),
  };
}

function serve(target: HostAndPort, cutOff: Int32Array): void {
  async function untilConnected(): Promise<void> {
    while (Atomics.load(cutOff, 0) === 1) await sleep(10);
  }
  async function pass(from: Socket, to: Socket): Promise<void> {
    try {
      for await (const chunk of from.on("error", () => undefined)) {
        await untilConnected();
        to.write(chunk);
      }
    } catch {
      // A broken connection is passed on like a closed one.
    }
    await untilConnected();
    to.end();
  }
  const options = { allowHalfOpen: true, noDelay: true };
  const server = createServer(options, (client) => {
    const node = connect({ ...target, ...options });
    void pass(client, node);
    void pass(node, client);
  });
  server.listen(0, "127.0.0.1", () => parentPort?.postMessage((server.address() as AddressInfo).port));
}

if (workerData?.lockmgrRelay !== undefined) serve(workerData.lockmgrRelay, workerData.cutOff);
