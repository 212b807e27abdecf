// Measures many Go clients, each with one task, its own connection, default settings and all nodes. They exist only for
// one measurement, because idle clients renew their leases, which would slow down the next system.

import { setTimeout as pause } from "node:timers/promises";
import { until } from "../../test/support/patience.ts";
import type { Release } from "../../tools/releases.ts";
import { startClients } from "../faults/clients.ts";
import { watchUsage } from "../machine.ts";
import { buildGo } from "./languages.ts";
import type { Figures } from "./program.ts";

export interface ClientsRun {
  /** The result of `buildClients`. */
  readonly program: string;
  /** "lockmgr" or "etcd". */
  readonly library: string;
  readonly addresses: readonly string[];
  readonly serverPids: readonly number[];
  readonly clients: number;
  readonly isOneRegion: boolean;
  /** Whether the first span begins with the load. Otherwise, the clients first settle on their nodes. */
  readonly isCold: boolean;
  /** The number of consecutive spans, and the duration of each. */
  readonly spans: number;
  readonly seconds: number;
}

type Totals = Readonly<Record<"calls" | "failed" | "lost", number>>;

/**
 * The calls per client before a warm measurement. lockmgr's client moves to the leader after 32 acquires, which are 64
 * calls (M1 of PROTOCOL.md). The margin is for the slower clients. It never leaves its region, and etcd's
 * client always uses all nodes in turn.
 */
const settlingCallsOf = ({ library, isOneRegion }: ClientsRun): number => (library !== "etcd" && isOneRegion ? 72 : 8);

/** `go/neighbours/looping.go` describes the program's input and output. */
export const buildClients = (release?: Release): Promise<string> => buildGo("clients", "./neighbours", release);

/** Returns the figures of each span. Connecting and closing are not timed. */
export async function measureClients(run: ClientsRun): Promise<Figures[]> {
  const { program, library, addresses, serverPids, clients } = run;
  const args = ["-looping", `-library=${library}`, `-endpoints=${addresses.join()}`, `-clients=${clients}`];
  const { pid, report, close } = await startClients<Totals>(program, args);
  if (!run.isCold)
    await until("the clients have settled", async () => (await report()).calls >= settlingCallsOf(run) * clients);
  const spans: Figures[] = [];
  let totals = await report();
  while (spans.length < run.spans) {
    const [client, server] = [watchUsage([pid]), watchUsage(serverPids)];
    const [startedAt, callsBefore] = [performance.now(), totals.calls];
    await pause(run.seconds * 1_000);
    totals = await report();
    const pairs = (totals.calls - callsBefore) / 2;
    spans.push({
      pairsPerSecond: (pairs / (performance.now() - startedAt)) * 1_000,
      clientCpu: (client().servers / pairs) * 1_000,
      serverCpu: (server().servers / pairs) * 1_000,
    });
  }
  await close();
  const { failed, lost } = totals;
  if (failed + lost > 0)
    console.log(`WARNING: The clients of ${library} had ${failed} failed calls, and lost ${lost} locks.`);
  return spans;
}
