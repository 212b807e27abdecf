// Which proxy the environment chooses for a server.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { hostAndPortOf } from "../../../src/system/hosts.ts";
import { type HttpProxy, shownWay, waysTo } from "../../../src/system/proxy.ts";

const test = suite("system: proxies");
const server = { host: "locks.test", port: 9090 };
const proxyFor = (...given: Parameters<typeof waysTo>) => waysTo(...given)[0] as HttpProxy | null;

test("this machine never uses a proxy, even an invalid one", () => {
  const hosts =
    "localhost LocalHost. a.localhost 127.0.0.1 127.9.8.7 127.1 ::1 0:0:0:0:0:0:0:1 ::ffff:127.0.0.1 ::ffff:7f00:2 0.0.0.0 ::";
  for (const host of hosts.split(" ")) assert.is(proxyFor({ host, port: 1 }, { http_proxy: "socks5://p" }), null, host);
  for (const host of ["localhost.test", "notlocalhost", "127.0.0.1.test", "128.0.0.1", "::2", "::ffff:10.0.0.1"])
    assert.is(proxyFor({ host, port: 1 }, { http_proxy: "p" })?.host, "p", host);
});

test("the first variable that is not empty comes first", () => {
  const names = ["grpc_proxy", "https_proxy", "HTTPS_PROXY", "http_proxy", "HTTP_PROXY"];
  const chosen = names.map(
    (_, first) =>
      proxyFor(server, Object.fromEntries(names.map((name, place) => [name, place < first ? "" : "p"])))?.variable,
  );
  assert.equal(chosen, [...names.slice(0, -1), undefined]);
  assert.ok(proxyFor(server, { http_proxy: "p", no_grpc_proxy: "other", no_proxy: "*" }));
  assert.is(proxyFor(server, { http_proxy: "p", no_proxy: "", NO_PROXY: "*" }), null);
});

for (const [value, host, port, user] of [
  ["p:3128", "p", 3128, null],
  ["http://p/", "p", 80, null],
  ["http://[::1]:8", "::1", 8, null],
  ["me:a%40b%@p:1", "p", 1, "me:a@b%"],
] as const) {
  test(`${value} is a proxy`, () => {
    const authorization = user && `Basic ${btoa(user)}`;
    assert.equal(proxyFor(server, { http_proxy: value }), { host, port, variable: "http_proxy", authorization });
  });
}

test("an invalid proxy is named by its variable, without its password", () => {
  for (const value of ["socks5://me:secret@p:1", "https://me:secret@p", "http://me:secret@p:x", "me:1/secret@p"]) {
    const ways = waysTo(server, { https_proxy: value });
    assert.equal(ways.map(shownWay), ["through the proxy in https_proxy", "directly"]);
    assert.not.match(JSON.stringify(ways), "secret");
  }
});

test("each value is tried once, and a direct connection last", () => {
  const ways = waysTo(server, { https_proxy: "p", HTTPS_PROXY: "p", http_proxy: "q" }).map(shownWay);
  assert.equal(ways, ["through the proxy p:80 (https_proxy)", "through the proxy q:80 (http_proxy)", "directly"]);
});

for (const [exceptions, direct, proxied] of [
  ["*", "a.test:1 10.0.0.1:1", ""],
  ["x, A.Test ,", "a.test:1 b.A.test:1 a.test.:1", "ba.test:1 test:1"],
  [".a.test", "a.test:1 b.a.test:1", "ba.test:1"],
  ["*.a.test", "a.test:1 b.a.test:1", "ba.test:1"],
  ["a.test:1", "a.test:1", "a.test:2"],
  ["10.0.0.1,0.0.2", "10.0.0.1:1", "110.0.0.1:1 10.0.0.2:1"],
  ["10.0.0.0/8:1,fd00::/8", "10.9.0.1:1 [fd00::1]:1", "11.0.0.1:1 10.9.0.1:2 [fe00::1]:1 a.test:1"],
  ["fd00::1,[fd00::2]:2,[fd00::3]", "[fd00:0::1]:1 [fd00::2]:2 [fd00::3]:1", "[fd00::2]:1"],
  [",.,10.0.0.0/33,10.0.0.0/", "", "a.test:1 10.0.0.0:1"],
] as const) {
  test(`no_proxy=${exceptions}`, () => {
    const isDirect = (endpoint: string): boolean =>
      proxyFor(hostAndPortOf(endpoint), { http_proxy: "p", no_proxy: exceptions }) === null;
    assert.is(`${direct} ${proxied}`.trim().split(" ").filter(isDirect).join(" "), direct);
  });
}

test.run();
