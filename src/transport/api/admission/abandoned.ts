// Drops a connection that its client has closed while it waited in the listen backlog, before it costs a TLS handshake and
// an HTTP/2 session. Its end lies behind its first bytes, so those must be read, and are put back.

import type { Socket } from "node:net";

/** The socket is first polled in the next turn of the event loop, and its end can take one more read. */
const turns = 3;

/** Calls `serve` with the socket paused, and with the bytes that it has buffered. It never waits for the client. */
export function unlessAbandoned(socket: Socket, serve: (buffered: Buffer) => void): void {
  const chunks: Buffer[] = [];
  const keep = (chunk: Buffer): void => void (chunks.push(chunk) > 1 && socket.pause());
  // An error destroys the socket.
  socket.on("data", keep).on("error", () => undefined);
  const decideIn = (left: number): void => {
    if (left > 0) return void setImmediate(decideIn, left - 1);
    if (socket.destroyed || socket.readableEnded) return void socket.destroy();
    socket.off("data", keep).pause();
    const buffered = Buffer.concat([
      ...chunks,
      ...(socket.readableLength > 0 ? [socket.read(socket.readableLength)] : []),
    ]);
    if (buffered.length > 0) socket.unshift(buffered);
    serve(buffered);
  };
  decideIn(turns);
}
