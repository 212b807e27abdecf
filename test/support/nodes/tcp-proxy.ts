// A TCP proxy with faults: it forwards every connection to another port, and delays, holds or drops the bytes of each
// direction as requested. It does not interpret them.

import { createServer, type Server, Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { freePort } from "./ports.ts";

/** How the bytes of one direction are treated from now on. */
export type Treatment =
  /** They are forwarded, with an optional delay and bandwidth limit. */
  | { readonly type: "pass"; readonly delayMs?: number; readonly bytesPerSecond?: number }
  /** They wait in the proxy until the treatment changes, as in a network that retransmits. */
  | { readonly type: "hold" }
  /** They are dropped. A connection that has lost bytes is reset before anything may pass again. */
  | { readonly type: "swallow" };

export const passes: Treatment = { type: "pass" };

/** `there` is from the client of the connection to its server, `back` the opposite. */
export type Direction = "there" | "back";

export interface TcpProxy {
  readonly port: number;
  readonly treat: (direction: Direction, treatment: Treatment) => void;
  /** Resets every connection and rejects new ones, or accepts new ones again. */
  readonly cut: (isCut: boolean) => void;
  /** As a balancer in front of a dead machine: the open connections fall silent for good, and so do this many new ones. */
  readonly silence: (count: number) => void;
  /**
   * As a paused proxy beside a healthy one: the open connections fall silent, and new ones pass. The result delivers
   * what their clients have sent meanwhile, even if they have left.
   */
  readonly strand: () => () => Promise<void>;
  /** How many bytes have arrived in that direction. */
  readonly arrived: (direction: Direction) => number;
  /** The connections that it has not rejected: those that their client keeps open, and all so far. */
  readonly connections: () => { readonly open: number; readonly total: number };
  readonly close: () => Promise<void>;
}

interface State {
  readonly treatment: Record<Direction, Treatment>;
  readonly arrived: Record<Direction, number>;
  readonly connections: Set<Connection>;
  isCut: boolean;
  silentCount: number;
}

interface Connection {
  /** Applies changed treatments. */
  readonly adjust: () => void;
  readonly reset: () => void;
  readonly strand: () => () => Promise<void>;
  isSilent: boolean;
}

/** The maximum number of waiting bytes in one direction of a connection. At the limit the proxy stops reading. */
const waitingBytesMax = 1024 * 1024;

export async function startProxy(targetPort: number): Promise<TcpProxy> {
  const state: State = {
    treatment: { there: passes, back: passes },
    arrived: { there: 0, back: 0 },
    connections: new Set(),
    isCut: false,
    silentCount: 0,
  };
  const counts = { open: 0, total: 0 };
  const server = createServer({ noDelay: true }, (caller) => {
    caller.on("error", () => undefined);
    if (state.isCut) return void caller.resetAndDestroy();
    counts.open += 1;
    counts.total += 1;
    caller.once("close", () => counts.open--);
    connect(state, caller, targetPort);
  });
  const port = await listen(server);
  return {
    port,
    treat: (direction, treatment) => {
      state.treatment[direction] = treatment;
      for (const connection of state.connections) connection.adjust();
    },
    cut: (isCut) => {
      state.isCut = isCut;
      if (isCut) for (const connection of state.connections) connection.reset();
    },
    silence: (count) => {
      state.silentCount = count;
      for (const connection of state.connections) connection.isSilent = true;
    },
    strand: () => {
      const deliveries = [...state.connections].map((connection) => connection.strand());
      return async () => void (await Promise.all(deliveries.map((deliver) => deliver())));
    },
    arrived: (direction) => state.arrived[direction],
    connections: () => ({ ...counts }),
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const connection of state.connections) connection.reset();
      }),
  };
}

async function listen(server: Server): Promise<number> {
  const port = await freePort();
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen({ port, host: "127.0.0.1" }, resolve);
  });
  return port;
}

function connect(state: State, caller: Socket, targetPort: number): void {
  const callee = new Socket();
  const reset = () => {
    state.connections.delete(connection);
    for (const lane of lanes) lane.stop();
    closeAbruptly(caller);
    closeAbruptly(callee);
  };
  const isSilent = () => connection.isSilent;
  const lanes = [
    openLane(state, "there", { from: caller, to: callee, reset, isSilent }),
    openLane(state, "back", { from: callee, to: caller, reset, isSilent }),
  ];
  const connection: Connection = {
    adjust: () => {
      for (const lane of lanes) lane.adjust();
    },
    reset,
    strand: () => {
      const chunks: Buffer[] = [];
      connection.isSilent = true;
      caller.off("error", reset).on("data", (bytes: Buffer) => chunks.push(bytes));
      return async () => {
        for (const bytes of chunks) {
          callee.write(bytes);
          // The server must not read the end of a stream together with its requests.
          await pause(50);
        }
      };
    },
    isSilent: state.silentCount-- > 0,
  };
  state.connections.add(connection);
  callee.on("error", reset);
  caller.on("error", reset);
  callee.setNoDelay(true);
  callee.connect({ port: targetPort, host: "127.0.0.1" });
}

/** Node cannot reset a socket after `end()`: the socket would stay half closed and keep the process alive. */
function closeAbruptly(socket: Socket): void {
  if (socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}

interface Lane {
  readonly adjust: () => void;
  readonly stop: () => void;
}

interface Ends {
  readonly from: Socket;
  readonly to: Socket;
  readonly reset: () => void;
  readonly isSilent: () => boolean;
}

/** Bytes that wait, or null for the end of the stream. */
interface Piece {
  readonly bytes: Buffer | null;
  readonly cameAt: number;
}

/** One direction of one connection. */
function openLane(state: State, direction: Direction, { from, to, reset, isSilent }: Ends): Lane {
  const waiting: Piece[] = [];
  let waitingBytes = 0;
  let hasLost = false;
  /** When the bandwidth limit allows the next bytes. */
  let busyUntil = 0;
  let timer: NodeJS.Timeout | null = null;

  function pump(): void {
    if (timer !== null) clearTimeout(timer);
    timer = null;
    const treatment = state.treatment[direction];
    if (treatment.type === "hold") return;
    for (let piece = waiting[0]; piece !== undefined; piece = waiting[0]) {
      if (treatment.type === "pass") {
        const waitMs = Math.max(piece.cameAt + (treatment.delayMs ?? 0), busyUntil) - performance.now();
        if (waitMs > 0) {
          timer = setTimeout(pump, waitMs);
          break;
        }
        busyUntil = performance.now() + ((piece.bytes?.length ?? 0) * 1_000) / (treatment.bytesPerSecond ?? Infinity);
        pass(piece);
      } else hasLost = true;
      waiting.shift();
      waitingBytes -= piece.bytes?.length ?? 0;
    }
    if (waitingBytes < waitingBytesMax) from.resume();
  }

  function pass({ bytes }: Piece): void {
    if (bytes === null) to.end();
    else {
      state.arrived[direction] += bytes.length;
      to.write(bytes);
    }
  }

  function take(bytes: Buffer | null): void {
    if (isSilent()) return;
    waiting.push({ bytes, cameAt: performance.now() });
    waitingBytes += bytes?.length ?? 0;
    if (waitingBytes >= waitingBytesMax) from.pause();
    if (timer === null) pump();
  }

  from.on("data", take);
  from.on("end", () => take(null));
  return {
    adjust: () => {
      if (hasLost && state.treatment[direction].type !== "swallow") reset();
      else pump();
    },
    stop: () => {
      if (timer !== null) clearTimeout(timer);
    },
  };
}
