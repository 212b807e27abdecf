// Arguments are checked before anything is sent. Errors name the argument, its value and the limit.

import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import type { ConnectOptions, ForceOptions, WatchFilter, WithLockOptions } from "../../src/client/api/options.ts";
import { connectOptionsIn, optionsIn } from "../../src/client/arguments/option-checks.ts";
import { settingOf, usesTls } from "../../src/client/arguments/setting.ts";
import { demandOf, demandsOf, specOf, watchFilterIn, wholeIn } from "../../src/client/arguments/validation.ts";
import { LockError } from "../../src/client/errors.cts";
import { version } from "../../src/client/version.ts";
import { suite } from "../support/suite.ts";

const test = suite("validation");

const problemOf = (call: () => unknown): string => {
  try {
    call();
  } catch (error) {
    assert.ok(error instanceof LockError);
    assert.is(error.code, "INVALID");
    return error.message;
  }
  throw new Error("no error was thrown");
};

test("names have 1 to 512 bytes of well-formed Unicode", () => {
  assert.is(
    problemOf(() => demandOf("")),
    "the lock name must have 1 to 512 bytes of UTF-8, not 0",
  );
  assert.match(
    problemOf(() => demandOf("ü".repeat(257))),
    /not 514/,
  );
  assert.match(
    problemOf(() => demandOf("\ud800")),
    /well-formed/,
  );
  assert.match(
    problemOf(() => demandOf(7 as unknown as string)),
    /must be a string/,
  );
  assert.is(demandOf("🔒".repeat(128)).lock.length, 256);
});

test("unknown and contradictory options of a lock are rejected", () => {
  assert.match(
    problemOf(() => demandOf({ name: "a", permit: 1 } as { name: string })),
    /^unknown lock option permit; use name, mode, permits and limit$/,
  );
  assert.match(
    problemOf(() => demandsOf(["a", "b"], { limit: 3 })),
    /for each lock/,
  );
  assert.equal(demandsOf(["a", { name: "b", mode: undefined }], { mode: "shared" })[1]?.mode, "shared");
  for (const filter of [{}, "a", null, { prefix: "a", lock: "b" }, { leaseId: 0 }, { prefix: 5 }, { lock: "" }]) {
    problemOf(() => watchFilterIn(filter as WatchFilter));
  }
  assert.equal(watchFilterIn({ prefix: "", lock: undefined } as unknown as WatchFilter), { prefix: "" });
});

test("unknown options are rejected, with a suggestion", () => {
  const problems = [{ wait: 5 }, { timeout: 5 }, { ttl: "10s" }].map((options) => problemOf(() => optionsIn(options)));
  assert.equal(problems, [
    "unknown option wait; did you mean waitMs?",
    "unknown option timeout; did you mean waitMs?",
    "unknown option ttl; did you mean ttlMs?",
  ]);
  assert.match(
    problemOf(() => connectOptionsIn({ waitMs: 5 } as ConnectOptions)),
    /^unknown option waitMs$/,
  );
  assert.equal(optionsIn({ waitMs: 5, value: "of another call", unknown: undefined }).waitMs, 5);
  assert.equal(optionsIn(undefined), {});
});

test("options, signals and callbacks must have the right type", () => {
  assert.is(
    problemOf(() => optionsIn(5 as unknown as object)),
    "options must be an object, not a number",
  );
  assert.match(
    problemOf(() => optionsIn({ signal: "now" })),
    /an AbortSignal, not a string/,
  );
  assert.match(
    problemOf(() => optionsIn({ onQueued: 5 })),
    /onQueued must be a function/,
  );
});

test("errors show strings and bigints so that they do not look like numbers", () => {
  assert.match(
    problemOf(() => wholeIn("waitMs", "500", 0, 9)),
    /not "500"$/,
  );
  assert.match(
    problemOf(() => wholeIn("token", 5n, 0, 9)),
    /not 5n$/,
  );
});

test("a semaphore needs a limit, and permits within it", () => {
  assert.equal(demandOf("a", { limit: 3 }), { lock: "a", mode: "semaphore", permits: 1, limit: 3 });
  assert.match(
    problemOf(() => demandOf("a", { mode: "semaphore" })),
    /needs a limit/,
  );
  assert.is(
    problemOf(() => demandOf("a", { limit: 3, permits: 4 })),
    "permits must be a whole number from 1 to 3, not 4",
  );
  assert.match(
    problemOf(() => demandOf("a", { mode: "shared", permits: 2 })),
    /semaphore/,
  );
  assert.match(
    problemOf(() => demandOf("a", { mode: "best" as "shared" })),
    /mode must be one of/,
  );
});

test("a call takes one name or a list of them", () => {
  assert.equal(demandsOf("a", { mode: "shared" }), demandsOf(["a"], { mode: "shared" }));
  assert.match(
    problemOf(() => demandsOf([["a"] as unknown as string])),
    /must not contain another list/,
  );
});

test("options of other libraries and misspelled ones suggest ours", () => {
  const meant = {
    lockAtLeastFor: "holdAtLeastMs",
    leaseTime: "ttlMs",
    retryCount: "waitMs",
    wait_ms: "waitMs",
    singal: "signal",
  };
  for (const [given, ours] of Object.entries(meant)) {
    assert.is(
      problemOf(() => optionsIn({ [given]: 1 })),
      `unknown option ${given}; did you mean ${ours}?`,
    );
  }
});

test("metadata is a text or key-value pairs, for a lease and for a lock", () => {
  const metadata = { job: 7, host: "a" };
  assert.is(settingOf("a:1", { metadata }).metadata, '{"job":7,"host":"a"}');
  assert.is(specOf([], { metadata }, "").metadata, '{"job":7,"host":"a"}');
  assert.match(
    problemOf(() => specOf([], { metadata: { job: 7n } as never }, "")),
    /^metadata\.job must be a string/,
  );
  assert.match(
    problemOf(() => specOf([], { metadata: new Map() as never }, "")),
    /^metadata must be a string or/,
  );
});

test("one call takes 1 to 64 different locks", () => {
  assert.match(
    problemOf(() => demandsOf(["a", "b", "a"])),
    /lock "a" is listed twice/,
  );
  assert.match(
    problemOf(() => demandsOf([])),
    /1 to 64 locks, not 0/,
  );
  assert.match(
    problemOf(() => demandsOf(Array.from({ length: 65 }, (_, index) => `${index}`))),
    /1 to 64 locks, not 65/,
  );
});

test("durations and numbers have limits", () => {
  const spec = (options: object) => () => specOf([demandOf("a")], options, "");
  assert.match(problemOf(spec({ waitMs: -1 })), /waitMs must be a whole number from 0 to 86400000, not -1/);
  assert.match(problemOf(spec({ waitMs: Number.NaN })), /waitMs/);
  assert.match(problemOf(spec({ priority: 10 })), /priority must be a whole number from 0 to 9/);
  assert.match(problemOf(spec({ lockDelayMs: 3_600_001 })), /lockDelayMs/);
  assert.match(problemOf(spec({ ttlMs: 999 })), /ttlMs must be a whole number from 1000/);
  assert.match(problemOf(spec({ metadata: "x".repeat(4_097) })), /metadata must have 0 to 4096 bytes/);
  assert.is(spec({ waitMs: Number.POSITIVE_INFINITY })().waitMs, null);
  assert.is(spec({})().waitMs, null);
});

test("endpoints are a list, or a string with commas", () => {
  const endpointsOf = (given: string | readonly string[]) => settingOf(given, {}).endpoints;
  assert.equal(endpointsOf("one:1, two:2,"), ["one:1", "two:2"]);
  assert.equal(endpointsOf(["https://one:1/", "[::1]:2"]), ["https://one:1", "[::1]:2"]);
  assert.match(
    problemOf(() => endpointsOf("")),
    /at least one host:port/,
  );
  assert.match(
    problemOf(() => endpointsOf("one")),
    /endpoint "one" must be host:port/,
  );
  assert.match(
    problemOf(() => endpointsOf("one:65536")),
    /from 1 to 65535/,
  );
  for (const given of [undefined, null, 9090, ["one:1", 2]]) {
    assert.match(
      problemOf(() => endpointsOf(given as unknown as string)),
      /must be a list of host:port/,
    );
  }
});

test("certificates and tokens are texts or paths, and a certificate needs its key", () => {
  for (const [options, problem] of [
    [{ tls: { ca: Buffer.from("") } }, /^tls.ca must be a string with PEM text$/],
    [{ tls: { caFile: "" } }, /^tls.caFile must be the path of a file$/],
    [{ tls: { ca: "a", caFile: "b" } }, /^tls.ca and tls.caFile cannot be combined$/],
    [{ tls: { certFile: "a" } }, /^tls.certFile needs a private key$/],
    [{ tls: { key: "a" } }, /^tls.key needs a certificate$/],
    [{ tls: { rejectUnauthorized: false } }, /^unknown option tls.rejectUnauthorized; use ca, caFile, cert, /],
    [{ tls: "yes" }, /^tls must be true, false or an object with certificates$/],
    [{ token: "" }, /^token must be a non-empty string$/],
    [{ token: "a", tokenFile: "b" }, /^token and tokenFile cannot be combined$/],
  ] as const) {
    assert.match(
      problemOf(() => settingOf("a:1", options as ConnectOptions)),
      problem,
    );
  }
});

test("a token is sent without encryption only to this machine, or if the endpoint starts with http://", () => {
  const accept = (endpoint: string, tls = false) => settingOf(endpoint, { token: "a", tls });
  for (const endpoint of ["localhost:1", "127.0.0.1:1", "[::1]:1", "http://node:1", "https://node:1"]) accept(endpoint);
  accept("node:1", true);
  for (const endpoint of ["node:1", "localhost.example.com:1", "127.example.com:1", "10.0.0.1:1"]) {
    assert.is(
      problemOf(() => accept(`localhost:1,${endpoint}`)),
      `a token must not be sent to ${endpoint} without encryption: use https://${endpoint}, or http://${endpoint} if ` +
        "the network encrypts the connection",
    );
  }
});

test("the scheme of an endpoint decides about TLS, and without one the option does", () => {
  const endpoints = ["a:1", "http://a:1", "https://a:1"];
  const uses = (isTlsDefault: boolean) => endpoints.map((endpoint) => usesTls(endpoint, { isTlsDefault }));
  assert.equal(
    [uses(false), uses(true)],
    [
      [false, false, true],
      [true, false, true],
    ],
  );
});

test("atRiskMs is at most half of the ttl", () => {
  assert.is(settingOf("a:1", { ttlMs: 9_000 }).atRiskMs, 3_000);
  assert.match(
    problemOf(() => settingOf("a:1", { ttlMs: 9_000, atRiskMs: 4_501 })),
    /atRiskMs .* from 0 to 4500/,
  );
});

test("the default metadata of leases contains the version of the package", () => {
  const packaged: unknown = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8"));
  assert.is(version, (packaged as { version: string }).version);
  assert.is(JSON.parse(settingOf("a:1", {}).metadata).version, version);
});

test("an option that is undefined counts as absent, and its type allows that unless it is unsafe", () => {
  type Strict<Options> = { [Name in keyof Options]-?: undefined extends Required<Options>[Name] ? never : Name };
  type StrictNames<Options> = Strict<Options>[keyof Options];
  const strict: Record<StrictNames<ConnectOptions> | StrictNames<WithLockOptions> | StrictNames<ForceOptions>, 0> = {
    ticket: 0,
    token: 0,
    // These two are required.
    reason: 0,
    limit: 0,
  };
  assert.equal(optionsIn(strict), strict);
  const unset = { waitMs: undefined, signal: undefined, ttlMs: undefined, within: undefined, metadata: undefined };
  assert.equal(specOf([], optionsIn(unset), "task"), specOf([], {}, "task"));
  assert.equal(settingOf("a:1", { profile: undefined, tls: undefined, token: undefined }), settingOf("a:1", {}));
});

test.run();
