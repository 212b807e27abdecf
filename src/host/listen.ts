// Opens listening sockets, and explains to the operator why one cannot be opened.

import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { allInterfaces } from "../config/kinds.ts";
import type { Address } from "../config/settings.ts";
import { exitCodes, StartError } from "./io-actor.ts";

/** Whether several threads can listen on one port. */
export const canSharePort = process.platform === "linux";

/** `reusePort`: other sockets may listen on the same port, and the kernel spreads new connections over all of them. */
type Listening = Address & { readonly reusePort?: boolean | undefined; readonly backlog?: number };

/** How a system says that it has no IPv6, or forbids it to this process. */
const withoutIpv6 = ["EAFNOSUPPORT", "EPROTONOSUPPORT", "EADDRNOTAVAIL", "EPERM", "EACCES"];

/** Listens, and returns the port. `variable` is the setting that an error message names. */
export async function listen(server: Server, options: Listening, variable: string): Promise<number> {
  try {
    await once(server.listen(options), "listening");
    return (server.address() as AddressInfo).port;
  } catch (thrown) {
    const error = thrown as NodeJS.ErrnoException;
    if (options.host !== allInterfaces || !withoutIpv6.includes(error.code ?? ""))
      throw cannotListen(error, options, variable);
    return listen(server, { ...options, host: "0.0.0.0" }, variable);
  }
}

/** A port on which several threads of this process are going to listen. */
export interface ReservedPort {
  readonly port: number;
  /** Call it when the threads listen. */
  readonly release: () => void;
}

const listenOnly = (): Server => createServer((socket) => socket.destroy());

/** Returns why this node cannot listen on a port; null if it can. */
export async function problemWith(address: Address, variable: string): Promise<StartError | null> {
  const server = listenOnly();
  try {
    await listen(server, address, variable);
    return null;
  } catch (error) {
    return error as StartError;
  } finally {
    server.close();
  }
}

/**
 * Reserves a port for several threads. With `reusePort`, the kernel would also share it with another process, for
 * example with a second node that has the same port by mistake. So `problemWith` must have found no other process.
 */
export async function reservePort(address: Address, variable: string): Promise<ReservedPort> {
  const holder = listenOnly();
  const port = await listen(holder, { ...address, reusePort: true }, variable);
  return { port, release: () => void holder.close() };
}

/** The error that stops the start. */
export function cannotListen(
  { code = "", message }: { readonly code?: string | undefined; readonly message: string },
  { host, port }: Address,
  variable: string,
): StartError {
  const reasons: Record<string, string> = {
    EADDRINUSE: `the port is already in use; stop the other process, or set ${variable} to a free port`,
    EACCES: "permission denied",
    EADDRNOTAVAIL: `this machine has no address ${host}`,
    ENOTFOUND: `unknown host ${host}`,
  };
  const reason = reasons[code] ?? message;
  return new StartError(`cannot listen on ${variable} ${port}: ${reason}`, exitCodes.unavailable);
}

/** The open connections of a server, which must be closed when it stops. */
export function trackConnections(server: Server): Set<Socket> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  return sockets;
}
