// When every client uses an HTTP proxy, and what it reports about one.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { freePort } from "../../../support/nodes/ports.ts";
import { until } from "../../../support/patience.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { expect } from "../scenario.ts";
import { type Rule, slowLookUpMs } from "./rule.ts";
import { type Destination, startTap, type Tap } from "./tap.ts";
import { certifiedIp, login, newHiddenName, token } from "./world.ts";

const proxyIp = "192.0.2.80";
const remoteIp = "192.0.2.2";

const urlOf = (port: number, password: string = login.password, host = proxyIp) =>
  `http://${login.user}:${password}@${host}:${port}`;

/** Some kernels have no IPv6. */
const ipv6Loopback = networkInterfaces().lo?.some(({ family }) => family === "IPv6")
  ? ["[::1]", "[::]", "[::ffff:127.0.0.2]"]
  : [];

interface Routing {
  /** PROXY stands for the address of a proxy that only this variable names, and PORT for the port of all endpoints. */
  readonly env: Readonly<Record<string, string>>;
  /** The hosts for which the client uses each variable, or no proxy. */
  readonly routes: Readonly<Record<string, readonly string[]>>;
}

const routings: Readonly<Record<string, Routing>> = {
  "grpc_proxy comes first, and no form of loopback uses it": {
    env: { grpc_proxy: "http://PROXY", https_proxy: "http://PROXY", HTTPS_PROXY: "PROXY", http_proxy: "PROXY" },
    routes: {
      grpc_proxy: ["a.test", "localhost.test", "notlocalhost", "127.0.0.1.test", remoteIp, "[2001:db8::1]"],
      direct: ["localhost", "LocalHost", "app.localhost", "127.0.0.1", "127.8.9.10", "0.0.0.0", ...ipv6Loopback],
    },
  },
  "https_proxy comes second, and no_grpc_proxy replaces no_proxy": {
    env: {
      grpc_proxy: "",
      https_proxy: "http://PROXY/",
      HTTPS_PROXY: "http://PROXY",
      http_proxy: "http://PROXY",
      no_grpc_proxy: "a.test",
      no_proxy: "b.test",
    },
    routes: { https_proxy: ["b.test"], direct: ["a.test"] },
  },
  "HTTPS_PROXY comes third, and NO_PROXY applies if the other exceptions are empty": {
    env: { HTTPS_PROXY: "http://PROXY", http_proxy: "http://PROXY", no_proxy: "", NO_PROXY: "a.test" },
    routes: { HTTPS_PROXY: ["b.test"], direct: ["a.test"] },
  },
  "http_proxy comes last, and no_proxy takes domains, addresses, ranges and ports": {
    env: {
      http_proxy: "PROXY",
      no_proxy: "A.test, .b.test ,*.c.test,,d.test:PORT,e.test:1,192.0.2.4,192.0.2.16/28,192.0.2.5:PORT,192.0.2.6:1",
      NO_PROXY: "*",
    },
    routes: {
      http_proxy: ["nota.test", "a.test.test", "e.test", "192.0.2.40", "192.0.2.32", "192.0.2.6"],
      direct: [
        ...["a.test", "x.A.test", "b.test", "x.b.test", "c.test", "x.y.c.test", "d.test"],
        ...["192.0.2.4", "192.0.2.31", "192.0.2.5"],
      ],
    },
  },
  "the exception * turns the proxy off": {
    env: { https_proxy: "http://PROXY", no_proxy: "*" },
    routes: { direct: ["a.test", remoteIp] },
  },
  "other variables name no proxy": {
    env: { HTTP_PROXY: "http://PROXY", GRPC_PROXY: "http://PROXY", all_proxy: "http://PROXY" },
    routes: { direct: ["a.test", remoteIp] },
  },
};

/** One client gets all hosts as its endpoints. Every connection fails, so it tries them all. The first way counts. */
const routingRule =
  ({ env, routes }: Routing): Rule =>
  async ({ names, proxy, start }) => {
    const port = await freePort();
    const proxies = new Map<string, Tap>();
    const variables: Record<string, string> = {};
    for (const [variable, value] of Object.entries(env)) {
      // Without the login, the proxy rejects the request and connects to no endpoint.
      const tap = await startTap(proxyIp, await freePort(), proxy);
      proxies.set(variable, tap);
      variables[variable] = value.replace("PROXY", `${proxyIp}:${tap.port}`).replaceAll("PORT", String(port));
    }
    const endpoints: { readonly host: string; readonly tap: Tap }[] = [];
    for (const host of Object.values(routes).flat()) {
      const ip = ipOf(host);
      names.answers.set(host.toLowerCase(), { ips: [ip] });
      // Hosts with the same address are told apart by their ports.
      endpoints.push({ host, tap: await startTap(ip, /^(127\.|::1)/.test(ip) ? await freePort() : port, "reset") });
    }
    const routeOf = ({ host, tap }: (typeof endpoints)[number]): string | undefined => {
      const request = `connect ${host.toLowerCase()}:${tap.port} `;
      const turns = [...proxies].map(([variable, { turnOf }]) => ({ route: variable, turn: turnOf(request) }));
      return [...turns, { route: "direct", turn: tap.turnOf("") }]
        .filter(({ turn }) => turn !== undefined)
        .sort((a, b) => Number(a.turn) - Number(b.turn))[0]?.route;
    };
    const list = endpoints.map(({ host, tap }) => `${host}:${tap.port}`).join();
    let hasGivenUp = false;
    const outcome = start(variables).connect({ endpoints: list });
    void outcome.then(() => {
      hasGivenUp = true;
    });
    await until("every endpoint is tried", () => hasGivenUp || endpoints.every(routeOf));
    if (hasGivenUp) await expect(outcome, { error: "UNREACHABLE" });
    const actual: Record<string, string[]> = {};
    for (const endpoint of endpoints) {
      const route = routeOf(endpoint) ?? "none";
      actual[route] = [...(actual[route] ?? []), endpoint.host];
    }
    assert.deepEqual(actual, routes);
  };

const assignedIps = new Map<string, string>();

/** Where a direct connection to the host arrives. Each remote name has an address of its own. */
function ipOf(host: string): string {
  if (/(^|\.)localhost$|^0\.0\.0\.0$/i.test(host)) return "127.0.0.1";
  if (/^\[::1?]$/.test(host)) return "::1";
  const ip = /(\d+\.\d+\.\d+\.\d+)]?$/.exec(host)?.[1] ?? assignedIps.get(host.toLowerCase());
  if (ip !== undefined) return ip;
  assignedIps.set(host.toLowerCase(), `192.0.2.${100 + assignedIps.size}`);
  return ipOf(host);
}

const warning = /connecting (directly|through .*) instead/;

async function responding(...responses: readonly string[]): Promise<number> {
  let turn = 0;
  const port = await freePort();
  const server = createServer((socket) =>
    socket.on("error", () => undefined).once("data", () => socket.end(responses[turn++ % responses.length] ?? "")),
  );
  await once(server.listen(port, "127.0.0.1"), "listening");
  return port;
}

/** Returns the value of the variable, and the tap in front of the proxy, if there is one. */
type Fault = (context: Parameters<Rule>[0]) => Promise<{ readonly url: string; readonly tap?: Tap }>;

async function tapped(destination: Destination): ReturnType<Fault> {
  const tap = await startTap(proxyIp, await freePort(), destination);
  return { url: urlOf(tap.port), tap };
}

const faults: Readonly<Record<string, Fault>> = {
  "is for SOCKS": async () => ({ url: urlOf(1080).replace("http", "socks5") }),
  "is no URL": async () => ({ url: urlOf(1080, `1/${login.password}`) }),
  "is down": async () => ({ url: urlOf(await freePort()) }),
  "has an unknown name": async ({ name }) => ({ url: urlOf(3128, login.password, `proxy.${name}`) }),
  "has a name without an answer": async ({ name, names }) => {
    names.answers.set(`proxy.${name}`, "silent");
    return { url: urlOf(3128, login.password, `proxy.${name}`) };
  },
  "responds with 407": async () => tapped(await responding("HTTP/1.1 407 Who Are You\r\n\r\n")),
  "responds with 502": async () => tapped(await responding("HTTP/1.1 502 Bad Gateway\r\n\r\n")),
  "closes the connection": async () => tapped(await responding("")),
  "is silent": () => tapped("silent"),
};

/** The client has two endpoints, and returns to the proxy for neither when it reconnects. */
const fallbackRule =
  (fault: Fault): Rule =>
  async (context) => {
    const { name, names, healthy, proxy, start } = context;
    const { url, tap } = await fault(context);
    names.answers.set(name, { ips: [remoteIp] });
    const nodes = [
      await startTap(remoteIp, await freePort(), healthy),
      await startTap(remoteIp, await freePort(), healthy),
    ];
    const user = start({ HTTPS_PROXY: url });
    await expect(user.connect({ endpoints: nodes.map(({ port }) => `${name}:${port}`).join() }));
    const release = await user.hold();
    // gRPC may dial once more for a closed channel, so only a lock name shows that the client has returned.
    tap?.redirect(proxy);
    for (const failing of nodes) {
      for (const node of nodes) node.redirect(node === failing ? "reset" : healthy);
      await user.hold();
    }
    await release();
    assert.doesNotMatch(tap?.received().replaceAll(name, "") ?? "", /[\da-f]{8}(-[\da-f]{4}){3}-/);
    await until("the client warns", () => warning.test(user.stderr()));
    const warnings = user
      .stderr()
      .split("\n")
      .filter((line) => warning.test(line));
    assert.equal(warnings.length, 1, user.stderr());
    assert.match(warnings.join(), /HTTPS_PROXY\)?(: \w| does not respond)/);
    assertSafe(!user.stderr().includes(login.password), "the client has logged the password");
  };

export const proxyRules: Readonly<Record<string, Rule>> = {
  "a proxy that is down or silent or rejects the login is named, without the password": async (context) => {
    const { proxy, start } = context;
    const ports = [
      await freePort(),
      (await startTap(proxyIp, await freePort(), "silent")).port,
      (await startTap(proxyIp, await freePort(), proxy)).port,
    ];
    for (const port of ports) {
      const user = start({ HTTPS_PROXY: urlOf(port, "wrong-word") });
      const named = [/HTTPS_PROXY/, new RegExp(`${proxyIp}:${port}`)];
      // Silence counts after a sixth of the ttl, which must fit into the timeout together with the start of the client.
      const { error, message = "" } = await user.fail({ endpoints: `${context.name}:9090`, ttlMs: 6_000 }, ...named);
      assert.equal(error, "UNREACHABLE");
      assertSafe(!message.includes("wrong-word"), `the error has the password: ${message}`);
    }
  },

  "a proxy with another scheme is named if the node is unreachable, and ignored for loopback": async (context) => {
    const user = context.start({ https_proxy: urlOf(1080).replace("http", "socks5") });
    const { error, message = "" } = await user.fail({ endpoints: `${context.name}:9090` }, /https_proxy/);
    assert.equal(error, "UNREACHABLE");
    assertSafe(!message.includes(login.password), `the error has the password: ${message}`);
    await expect(user.connect({ endpoints: `127.0.0.1:${context.healthy}` }));
    assert.doesNotMatch(user.stderr(), warning);
  },

  ...Object.fromEntries(
    Object.entries(faults).map(([title, fault]) => [
      `a proxy that ${title} gives way to a direct connection, with one warning`,
      fallbackRule(fault),
    ]),
  ),

  "a proxy that fails gives way to that of the next variable": async ({ healthy, proxy, start }) => {
    const { port } = await startTap(certifiedIp, await freePort(), healthy);
    const user = start({ grpc_proxy: urlOf(await freePort()), http_proxy: urlOf(proxy, login.password, "127.0.0.1") });
    await expect(user.connect({ endpoints: `${newHiddenName()}:${port}` }));
    await until("the client warns", () => warning.test(user.stderr()));
    for (const part of [/grpc_proxy/, /connecting through .*http_proxy/]) assert.match(user.stderr(), part);
  },

  "a proxy that stops working gives way, and the lock survives": async ({ healthy, proxy, start }) => {
    const tap = await startTap(proxyIp, await freePort(), proxy);
    const { port } = await startTap(remoteIp, await freePort(), healthy);
    const user = start({ HTTPS_PROXY: urlOf(tap.port) });
    await expect(user.connect({ endpoints: `${remoteIp}:${port}` }));
    const release = await user.hold();
    assert.match(tap.received(), /^CONNECT /);
    tap.redirect("reset");
    await user.hold();
    await release();
  },

  "a proxy that has worked stays while it reports that the node is down": async ({ healthy, proxy, start }) => {
    const tap = await startTap(proxyIp, await freePort(), proxy);
    const { port } = await startTap(remoteIp, await freePort(), healthy);
    const user = start({ HTTPS_PROXY: urlOf(tap.port) });
    await expect(user.connect({ endpoints: `${remoteIp}:${port}` }));
    tap.redirect(await responding("HTTP/1.1 200 OK\r\n\r\n", "HTTP/1.1 503 Service Unavailable\r\n\r\n"));
    const before = tap.connections();
    await until("the client retries", () => tap.connections() > before + 3 || warning.test(user.stderr()));
    tap.redirect(proxy);
    await user.hold();
    assert.doesNotMatch(user.stderr(), warning);
  },

  "a proxy that has worked is used again after it was silent": async ({ healthy, proxy, start }) => {
    const tap = await startTap(proxyIp, await freePort(), proxy);
    const node = await startTap(remoteIp, await freePort(), healthy);
    const user = start({ HTTPS_PROXY: urlOf(tap.port) });
    await expect(user.connect({ endpoints: `${remoteIp}:${node.port}` }));
    tap.redirect("silent");
    const release = await user.hold();
    tap.redirect(proxy);
    await until("a lock is requested through the proxy", async () => {
      const before = tap.received().length;
      node.redirect(healthy);
      await user.hold();
      return /[\da-f]{8}(-[\da-f]{4}){3}-/.test(tap.received().slice(before));
    });
    await release();
  },

  "a proxy that works at one of its addresses never gives way": async ({ name, names, healthy, proxy, start }) => {
    names.answers.set(name, { ips: ["192.0.2.81", proxyIp, "192.0.2.79"] });
    const tap = await startTap(proxyIp, await freePort(), proxy);
    const { port } = await startTap(remoteIp, await freePort(), healthy);
    const user = start({ HTTPS_PROXY: urlOf(tap.port, login.password, name) });
    await expect(user.connect({ endpoints: `${remoteIp}:${port}` }));
    tap.redirect(proxy);
    await user.hold();
    assert.doesNotMatch(user.stderr(), warning);
    assert.match(tap.received(), /^CONNECT /);
  },

  "a token for this machine never reaches the proxy": async ({ healthy, proxy, start }) => {
    const tap = await startTap(proxyIp, await freePort(), proxy);
    const url = urlOf(tap.port);
    const user = start({ grpc_proxy: url, https_proxy: url, HTTPS_PROXY: url, http_proxy: url });
    for (const host of ["localhost", "127.0.0.1"]) {
      await expect(user.connect({ endpoints: `${host}:${healthy}`, token }));
    }
    assertSafe(tap.connections() === 0, "the token has gone through the proxy");
  },

  "a lock survives a new tunnel with TLS to a name that only the proxy resolves": async (context) => {
    const hiddenName = newHiddenName();
    const { name, names, secure, proxy, start } = context;
    names.answers.set(name, { ips: [proxyIp] });
    const tap = await startTap(proxyIp, await freePort(), proxy);
    const { port } = await startTap(certifiedIp, await freePort(), secure);
    const user = start({ https_proxy: urlOf(tap.port, login.password.replace("-", "%2D"), name) });
    await expect(user.connect({ endpoints: `https://${hiddenName}:${port}`, token }));
    const release = await user.hold();
    tap.redirect(proxy);
    await user.hold();
    await release();
    assert.ok(!names.asked.has(hiddenName), "a client has asked the name server");
  },

  "a proxy whose look-ups are slower than one attempt only delays the connection": async (context) => {
    const { name, names, healthy, proxy, start } = context;
    names.answers.set(name, { ips: [remoteIp], delayMs: slowLookUpMs });
    const { port } = await startTap(remoteIp, await freePort(), healthy);
    const user = start({ https_proxy: urlOf(proxy, login.password, "127.0.0.1") });
    await expect(user.connect({ endpoints: `${name}:${port}` }));
  },

  ...Object.fromEntries(Object.entries(routings).map(([name, routing]) => [name, routingRule(routing)])),
};
