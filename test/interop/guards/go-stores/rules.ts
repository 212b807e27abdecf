// The Go examples for Redis and S3 (examples/fenced-stores), on the same data as the guards of TypeScript.

import { deepEqual, equal, match } from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { fencedRedisCommands, fencedS3Update, readFencedS3 } from "../../../../src/client/guards/index.cts";
import { fetchStep, throwIfFailed } from "../../../support/fetching.ts";
import { has, Missing } from "../../../support/needs.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { patienceMs } from "../../../support/patience.ts";
import type { Report } from "../../../support/report.ts";
import { root, run } from "../../../support/run.ts";
import { go } from "../../clients/go.ts";
import { type Environment, errorCodeOf, load } from "../packages.ts";
import { s3At, startLosingProxy } from "../s3.ts";
import { Driver } from "./driver-process.ts";

const cwd = join(root, "examples", "fenced-stores");
const driverFile = join(root, "test", "interop", "guards", "go-stores", "driver.go");

export interface Programs {
  readonly example: string;
  readonly driver: string;
}

export async function buildGoStores(report: Report): Promise<Programs> {
  if (!has("Go")) throw new Missing("go");
  throwIfFailed(await fetchStep("go", ["mod", "download"], { cwd }));
  const folder = temporaryDirectory();
  const [example, driver, overlay] = [join(folder, "example"), join(folder, "driver"), join(folder, "overlay.json")];
  writeFileSync(overlay, JSON.stringify({ Replace: { [join(cwd, "main.go")]: driverFile } }));
  await go("build", ["-o", example, "."], { cwd });
  await go("build", ["-o", driver, "-overlay", overlay, "."], { cwd });
  await report.rule("go: gofmt and go vet find nothing in examples/fenced-stores and its driver", async () => {
    equal((await run("gofmt", ["-d", cwd, driverFile])).output, "");
    for (const flags of [[], ["-overlay", overlay]]) await go("vet", [...flags, "."], { cwd });
  });
  return { example, driver };
}

/** Appends a word to a list, and returns "ok" or the code of the error. */
type Append = (list: string, token: bigint, word: string) => Promise<string>;

interface Store {
  readonly name: "redis" | "s3";
  readonly inGo: Append;
  readonly inTypeScript: Append;
  readonly read: (list: string) => Promise<unknown>;
}

const outcomeOf = async (call: Promise<unknown>) => (await errorCodeOf(call)).replace("no error", "ok");

/** `env` names a node and the server of the store. */
export async function goStoreRules(
  report: Report,
  name: Store["name"],
  programs: Programs,
  env: Environment,
): Promise<void> {
  // The SDK of AWS must not look for credentials outside the environment.
  const settings = { ...env, AWS_EC2_METADATA_DISABLED: "true", GORACE: "halt_on_error=1" };
  const driver = new Driver(["env", ...Object.entries(settings).map((pair) => pair.join("=")), programs.driver]);
  const shared = (store: Store) => sharedRules(report, store, programs.example, settings);
  try {
    await (name === "redis" ? redisRules : s3Rules)(report, driver, env, shared);
  } finally {
    await driver.stop();
  }
}

type Shared = (store: Store) => Promise<void>;

async function sharedRules(report: Report, store: Store, example: string, env: Environment): Promise<void> {
  const { name, inGo, inTypeScript, read } = store;
  for (const [who, first, second] of [
    ["Go fences out TypeScript", inGo, inTypeScript],
    ["TypeScript fences out Go", inTypeScript, inGo],
  ] as const) {
    await report.rule(`go: ${name}: ${who}, with tokens of any length, and accepts an equal token`, async () => {
      const list = randomUUID();
      const tokens = [10n, 2n ** 53n + 1n, 2n ** 64n - 1n];
      for (const token of tokens) {
        equal(await first(list, token, `first ${token}`), "ok");
        equal(await second(list, token - 1n, "stale"), "STALE_TOKEN");
        equal(await second(list, token, `second ${token}`), "ok");
      }
      equal(await second(list, 0n, "invalid"), "INVALID");
      deepEqual(
        await read(list),
        tokens.flatMap((token) => [`first ${token}`, `second ${token}`]),
      );
    });
  }

  await report.rule(
    `go: ${name}: of concurrent holders in both languages, exactly the successful ones write`,
    async () => {
      const list = randomUUID();
      const writes = [3n, 1n, 4n, 2n, 4n].flatMap((token) => [inGo, inTypeScript].map((append) => ({ token, append })));
      const outcomes = await Promise.all(writes.map(({ token, append }) => append(list, token, String(token))));
      match(outcomes.join(" "), /^((ok|STALE_TOKEN) ?)+$/);
      const accepted = writes.filter((_, index) => outcomes[index] === "ok").map(({ token }) => String(token));
      deepEqual(await read(list), accepted.sort());
      deepEqual(accepted.slice(-4), ["4", "4", "4", "4"]);
    },
  );

  await report.rule(`examples/fenced-stores: the holder writes to ${name}, unless a later one has`, async () => {
    const list = randomUUID();
    const type = async (line: string) => {
      const { code, output, stdout } = await run("sh", ["-c", `echo ${line} | "$@"`, "sh", example, name, list], {
        env,
      });
      equal(code, 0, output);
      return stdout;
    };
    match(await type("first"), /^holds token \d+; type a line\nstored\n$/);
    equal(await inTypeScript(list, 2n ** 60n, "later"), "ok");
    match(await type("stale"), /\nrejected: a later holder has written\n$/);
    deepEqual(await read(list), ["first", "later"]);
  });
}

async function redisRules(report: Report, driver: Driver, env: Environment, shared: Shared): Promise<void> {
  const url = env.REDIS_URL ?? "";
  const client = load("redis").createClient({ url, socket: { connectTimeout: patienceMs } });
  await client.connect();
  const at =
    (server: string): Append =>
    async (list, token, word) =>
      (await driver.send(randomUUID(), "redis", server, `{${list}}`, String(token), word)).outcome;
  const read = (list: string) => client.sendCommand(["LRANGE", `{${list}}`, "0", "-1"]);
  const inTypeScript: Append = (list, token, word) =>
    outcomeOf(
      fencedRedisCommands(client, { fenceKey: `{${list}}:fence`, token, commands: [["RPUSH", `{${list}}`, word]] }),
    );
  await shared({ name: "redis", inGo: at(url), inTypeScript, read });

  await report.rule("go: redis: a script whose response is lost fails, and is not repeated", async () => {
    const proxy = createServer((near) => {
      const far = connect(Number(new URL(url).port), "127.0.0.1");
      let sent = "";
      near.on("data", (bytes) => {
        sent += bytes;
      });
      far.on("data", (bytes) => (sent.includes("RPUSH") ? near.destroy() : near.write(bytes)));
      for (const socket of [near, far]) socket.on("error", () => undefined);
      near.on("close", () => far.destroy()).pipe(far);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const outcome = await at(`redis://127.0.0.1:${(proxy.address() as AddressInfo).port}`)("lost", 1n, "once");
    proxy.close();
    deepEqual([outcome, await read("lost")], ["error", ["once"]]);
  });
  await client.close();
}

async function s3Rules(report: Report, driver: Driver, env: Environment, shared: Shared): Promise<void> {
  const { AWS_ENDPOINT_URL: endpoint = "", BUCKET: bucket = "" } = env;
  const store = s3At(env, endpoint);
  const at =
    (server: string): Append =>
    async (key, token, word) =>
      (await driver.send(randomUUID(), "s3", server, `${bucket}/${key}`, String(token), word)).outcome;
  const inGo = at(endpoint);
  const inTypeScript = (key: string, token: bigint, word: string, through = store) =>
    outcomeOf(fencedS3Update(through, { bucket, key, token }, (words: string[] = []) => [...words, word]));
  const read = async (key: string) => (await readFencedS3(store, { bucket, key }))?.value;
  const put = (Key: string, content: object) =>
    store.putObject({ Bucket: bucket, Key, Body: JSON.stringify(content), ContentType: "text/plain", Metadata: {} });
  await shared({ name: "s3", inGo, inTypeScript, read });

  await report.rule(
    "go: s3: a holder that was paused after reading neither loses a write nor writes late",
    async () => {
      for (const before of [[], ["first"]]) {
        for (const [token, outcome, after] of [
          [1n, "ok", ["paused"]],
          [2n, "STALE_TOKEN", []],
        ] as const) {
          const key = randomUUID();
          for (const word of before) await inGo(key, 1n, word);
          equal((await driver.send("late", "s3", endpoint, `${bucket}/${key}`, "1", "paused")).outcome, "paused");
          await inTypeScript(key, token, "between");
          equal((await driver.send("late", "resume")).outcome, outcome);
          deepEqual(await read(key), [...before, "between", ...after]);
        }
      }
    },
  );

  const throughGo = (key: string, server: string) => at(server)(key, 1n, "A");
  const forgetful = (key: string) => put(key, { token: "2", write: "without a list", value: ["A", "B"] });
  for (const [what, first, between, outcome] of [
    ["Go repeats after a write of TypeScript", throughGo, (key: string) => inTypeScript(key, 2n, "B"), "ok"],
    [
      "TypeScript repeats after a write of Go",
      (key: string, server: string) => inTypeScript(key, 1n, "A", s3At(env, server)),
      (key: string) => inGo(key, 2n, "B"),
      "ok",
    ],
    ["Go repeats after a write that lists no earlier ones", throughGo, forgetful, "UNKNOWN_OUTCOME"],
  ] as const) {
    await report.rule(`go: s3: a PUT that ${what} is applied once`, async () => {
      const key = randomUUID();
      const proxy = await startLosingProxy(endpoint, () => between(key));
      const found = await first(key, proxy.endpoint);
      proxy.close();
      deepEqual([found, proxy.puts(), await read(key)], [outcome, 2, ["A", "B"]]);
    });
  }

  await report.rule("go: s3: a missing bucket and an object without a token are errors", async () => {
    await put("foreign", { value: [] });
    const textOf = async (place: string) => (await driver.send("bad", "s3", endpoint, place, "1", "a")).text;
    match(await textOf(`${bucket}/foreign`), /has no fencing token/);
    match(await textOf("no-such-bucket/a"), /NoSuchBucket/);
  });
}
