// A tap listens at one address, records what clients send, and forwards it to a port on loopback.

import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";

/** A port, or what happens to connections instead of being forwarded. */
export type Destination = number | "reset" | "silent";

export interface Tap {
  readonly port: number;
  readonly connections: () => number;
  readonly received: () => string;
  /** Orders the connections of all taps: the number of the first one here with this text, in lower case. */
  readonly turnOf: (text: string) => number | undefined;
  /** Ends all connections, and sends new ones to the destination. */
  readonly redirect: (destination: Destination) => void;
}

let turns = 0;

/** Listens until this process ends. */
export async function startTap(host: string, port: number, first: Destination): Promise<Tap> {
  const callers = new Set<Socket>();
  const visits: { readonly turn: number; text: string }[] = [];
  let destination = first;
  let received = "";
  const server = createServer({ noDelay: true }, (caller) => {
    callers.add(caller);
    const visit = { turn: ++turns, text: "" };
    visits.push(visit);
    caller.on("error", () => undefined);
    caller.on("data", (bytes) => {
      received += bytes.toString("latin1");
      visit.text += bytes.toString("latin1").toLowerCase();
    });
    if (destination === "reset") caller.resetAndDestroy();
    else if (destination !== "silent") {
      const callee = connect({ host: "127.0.0.1", port: destination, noDelay: true });
      callee.on("error", () => caller.destroy());
      caller.on("close", () => callee.destroy());
      caller.pipe(callee).pipe(caller);
    }
  });
  await once(server.listen({ host, port }), "listening");
  return {
    port,
    connections: () => callers.size,
    received: () => received,
    turnOf: (text) => visits.find((visit) => visit.text.includes(text))?.turn,
    redirect: (next) => {
      destination = next;
      for (const caller of callers) caller.destroy();
    },
  };
}
