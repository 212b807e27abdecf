// Foreign web pages cannot use a node through a visitor's browser. Other programs always can.

import type { IncomingHttpHeaders } from "node:http";
import * as assert from "uvu/assert";
import { foreignPageProblem } from "../../../../../src/transport/api/http/origin.ts";
import { suite } from "../../../../support/suite.ts";
import { http, startServer } from "../scripted-gateway.ts";

const test = suite("transport/api/http-origin");

const browser = "Mozilla/5.0 (X11; Linux x86_64)";
const allowed = new Set(["locks.example.com"]);
const isServed = (headers: IncomingHttpHeaders): boolean => foreignPageProblem(headers, allowed) === null;

test("a web page can use only the node that served it", () => {
  for (const [host, origin, expected] of [
    ["localhost:8080", "http://localhost:8080", true],
    ["127.0.0.1:8080", "http://127.0.0.1:8080", true],
    ["[::1]:8080", "http://[::1]:8080", true],
    ["lockmgr:8080", "http://lockmgr:8080", true],
    ["lockmgr.jobs.svc.cluster.local", "https://lockmgr.jobs.svc.cluster.local", true],
    ["localhost:8080", "http://localhost:3000", false],
    ["localhost:8080", "https://evil.example", false],
    ["localhost:8080", "null", false],
    ["127.0.0.1:8080", "http://localhost:8080", false],
    // DNS rebinding: the name of the page has the address of the node.
    ["evil.example:8080", "http://evil.example:8080", false],
    ["127.0.0.1.evil.example", "http://127.0.0.1.evil.example", false],
    ["locks.example.com", "https://locks.example.com", true],
    ["upstream:8080", "https://locks.example.com", true],
  ] as const) {
    assert.is(isServed({ host, origin, "user-agent": browser }), expected, `${origin} → ${host}`);
  }
});

test("a browser can read only from hosts whose names cannot be registered publicly", () => {
  for (const [host, expected] of [
    ["localhost:8080", true],
    ["10.0.0.7:8080", true],
    ["locks.example.com", true],
    ["evil.example:8080", false],
  ] as const) {
    assert.is(isServed({ host, "user-agent": browser }), expected, host);
    assert.is(isServed({ host, "sec-fetch-site": "same-origin" }), expected, host);
  }
});

test("a program is served under every host name", () => {
  for (const host of ["lockmgr.jobs.svc", "locks.public.example", "", undefined]) {
    assert.ok(isServed({ ...(host !== undefined && { host }), "user-agent": "curl/8.5.0" }), host);
  }
});

test("a program whose name begins like that of a browser is no browser, unless it has a browser's headers", () => {
  const host = "locks.public.example";
  for (const [agent, isProgram] of [
    ["Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.906", true],
    ["Mozilla/5.0 (Linux; Debian GNU/Linux 12 (bookworm); en-US) PowerShell/7.5.0", true],
    ["Mozilla/4.0 (compatible; Win32; WinHttp.WinHttpRequest.5)", true],
    ["Mozilla/5.0+(compatible; UptimeRobot/2.0; http://www.uptimerobot.com/)", true],
    ["Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0", false],
    ["Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0", false],
    ["Mozilla/5.0 (compatible; MSIE 10.0; Windows NT 6.2; Trident/6.0)", false],
    ["Mozilla/5.0 (compatible; Konqueror/4.5; Linux) KHTML/4.5.5 (like Gecko)", false],
  ] as const) {
    const served = [{}, { origin: `http://${host}` }, { "sec-fetch-site": "same-origin" }].map((headers) =>
      isServed({ host, "user-agent": agent, ...headers }),
    );
    assert.equal(served, [isProgram, false, false], agent);
  }
});

test("a request of a foreign page is rejected before it has any effect", async () => {
  const server = await startServer();
  const headers = { origin: "https://evil.example", "content-type": "text/plain" };
  for (const path of ["/v1/locks/x:forceRelease", "/v1/lease", "/%761/lease"]) {
    const { status, text } = await http(server, "POST", path, "{}", headers);
    assert.equal([status, JSON.parse(text).code], [403, 7]);
    assert.match(JSON.parse(text).message, /HTTP_ORIGINS/);
  }
  assert.equal(server.messages, []);
  assert.is((await http(server, "GET", "/healthz", undefined, headers)).status, 200);
  await server.stop();
});

test.run();
