import * as assert from "uvu/assert";
import { suite } from "../../../../support/suite.ts";
import { startServer, type TestServer } from "../scripted-gateway.ts";
import { requestJson } from "./builders.ts";

const test = suite<{ server: TestServer }>("api/http/console");

test.before(async (context) => {
  context.server = await startServer();
});
test.after(({ server }) => server.stop());

test("the page and all that it refers to are served by the node, in less than 150 KB", async ({ server }) => {
  const page = await requestJson(server, "GET /");
  const paths = [...page.text.matchAll(/(?:src|href)="(.*?)"/g)].map(([, path]) => path);
  const files = [page, ...(await Promise.all(paths.map((path) => requestJson(server, `GET /${path}`))))];
  assert.equal(
    files.map(({ status, headers }) => `${status} ${headers["content-type"]?.split(";")[0]}`),
    ["200 text/html", "200 image/svg+xml", "200 text/css", "200 text/javascript"],
  );
  const bytes = files.reduce((sum, { text }) => sum + Buffer.byteLength(text), 0);
  assert.ok(bytes < 150_000, `${bytes} bytes`);
  assert.equal(server.messages, []);
});

test("the page may load only its own files, and cannot be framed", async ({ server }) => {
  const { headers } = await requestJson(server, "GET /");
  const policy = String(headers["content-security-policy"]);
  assert.match(policy, /^default-src 'none'; .*frame-ancestors 'none'/);
  assert.equal(new Set(policy.match(/(?<=\w )[^;]+/g)), new Set(["'none'", "'self'", "'script'"]));
  assert.is(headers["x-content-type-options"], "nosniff");
});

test("a file is not sent again to a browser that has it", async ({ server }) => {
  const { etag = "" } = (await requestJson(server, "GET /console/main.js")).headers;
  const statusOf = async (path: string) =>
    (await requestJson(server, `GET ${path}`, undefined, { "if-none-match": etag })).status;
  assert.equal([await statusOf("/console/main.js"), await statusOf("/console/main.css")], [304, 200]);
});

test("no other file is served", async ({ server }) => {
  for (const path of ["/console/", "/console/../src/main.js", "/console/..%2Fsrc%2Fmain.js"]) {
    assert.is((await requestJson(server, `GET ${path}`)).status, 404, path);
  }
  assert.is((await requestJson(server, "POST /")).status, 405);
});

test.run();
