// A replica of an HTTP service that handles requests only while it leads. At SIGTERM, or if `lockmgr yield` asks for
// it, the replica finishes its running requests before the next one leads.
//
//   node service.mjs HOST PORT

import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "lockmgr";

const [host, port] = process.argv.slice(2);
if (port === undefined) throw new Error("usage: node service.mjs HOST PORT");

const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());

const client = createClient(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
/** The leadership while this replica accepts requests, and otherwise null. */
let current = null;

const server = createServer(respond).listen(Number(port), host);
await once(server, "listening");
try {
  while (!stop.signal.aborted) await lead();
} catch (error) {
  if (!stop.signal.aborted) throw error;
} finally {
  // The proxy needs a check to notice. Closing the port earlier would reset connections that it has just opened.
  await sleep(1_000);
  setTimeout(() => server.closeAllConnections(), 15_000).unref();
  await new Promise((resolve) => server.close(resolve));
  await client.close();
}

async function lead() {
  const leadership = await client.elect("orders", { value: `${host}:${port}`, signal: stop.signal });
  let isAskedToYield = false;
  leadership.lock.on("yield", () => {
    isAskedToYield = true;
  });
  current = leadership;
  console.log(`leads with token ${leadership.token}`);
  while (!leadership.signal.aborted && !stop.signal.aborted && !isAskedToYield) await sleep(100);
  current = null;
  // The lock passes on only when the last request has left its block.
  await leadership.resign();
}

async function respond(request, response) {
  if (request.url === "/alive") return response.end();
  if (current === null || current.signal.aborted) {
    return response.writeHead(503, { connection: "close" }).end("not the leader\n");
  }
  if (request.url === "/leader") return response.end();
  try {
    response.end(await client.withLock("orders", { within: current }, (held) => work(request, held)));
  } catch (error) {
    console.error(error);
    response.writeHead(500).end("the request may have been executed\n");
  }
}

/** Stands for the real work. Check the signal before each step, and send the token with every write. */
async function work(request, { token, signal }) {
  await sleep(20);
  signal.throwIfAborted();
  return `${host}:${port} has served ${request.url} with token ${token}\n`;
}
