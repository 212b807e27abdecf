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

const client = createClient(process.env.LOCKMGR_ENDPOINTS ?? "localhost:9090");
const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) {
  process.on(name, () => {
    stop.abort();
    // Closing aborts the signals of the requests that still run then.
    setTimeout(() => client.close(), 15_000).unref();
  });
}

let current = null;
const server = createServer(respond).listen(Number(port), host);
await once(server, "listening");
try {
  const options = { value: `${host}:${port}`, signal: stop.signal };
  await client.runAsLeader("orders", options, async (leadership) => {
    current = leadership;
    console.log(`leads with token ${leadership.token}`);
    await once(leadership.signal, "abort");
  });
} finally {
  // The proxy needs a check to notice. Closing the port earlier would reset connections that it has just opened.
  await sleep(1_000);
  await new Promise((resolve) => server.close(resolve));
  await client.close();
}

async function respond(request, response) {
  const refuse = () => response.writeHead(503, { connection: "close" }).end("not the leader\n");
  if (request.url === "/alive") return response.end();
  const leadership = current;
  if (leadership === null || leadership.signal.aborted) return refuse();
  if (request.url === "/leader") return response.end();
  let hasBegun = false;
  try {
    const body = await client.withLock("orders", { within: leadership, waitMs: 0 }, (held) => {
      leadership.signal.throwIfAborted();
      hasBegun = true;
      return work(request, held);
    });
    response.end(body);
  } catch (error) {
    if (!hasBegun) return refuse();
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
