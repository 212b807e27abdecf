// Rules for the fencing guards, checked with real servers.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import {
  checkFencedPostgresUpdate,
  checkS3Conditions,
  fencedPostgresTransaction,
  fencedRedisCommands,
  fencedS3Update,
  type PostgresConnection,
  postgresFenceTable,
  type RedisClient,
  type RedisCommand,
  raisePostgresFence,
  readFencedS3,
  type S3Store,
} from "../../../src/client/guards/index.cts";
import { keyIndexesOf } from "../../../src/client/guards/redis-keys.cts";
import { buildRelease } from "../../../tools/releases.ts";
import { until } from "../../support/nodes/cluster.ts";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";

/** The parts of the drivers in `examples` that these rules use. */
export interface Drivers {
  readonly pg: { readonly Client: new (options: { connectionString: string }) => Postgres };
  readonly redis: {
    readonly createClient: (options: { url: string; socket: { connectTimeout: number } }) => Redis;
  };
  readonly ioredis: { readonly Redis: new (url: string, options: { keyPrefix: string }) => Ioredis };
  readonly s3: {
    readonly S3: new (options: {
      endpoint: string;
      region: string;
      forcePathStyle: boolean;
      credentials: { accessKeyId: string; secretAccessKey: string };
    }) => S3Store;
  };
}

interface Postgres extends PostgresConnection {
  connect(): Promise<unknown>;
  end(): Promise<void>;
  on(event: "error", listener: (error: Error) => void): unknown;
}

interface Redis extends RedisClient {
  connect(): Promise<unknown>;
  close(): Promise<unknown>;
  get(key: string): Promise<string | null>;
  sendCommand(words: readonly string[]): Promise<unknown>;
}

interface Ioredis {
  eval(script: string, keyCount: number, ...words: string[]): Promise<unknown>;
  mget(...keys: string[]): Promise<(string | null)[]>;
  quit(): Promise<unknown>;
}

/** At least one command for every way in which Redis 7 places keys. */
const keyedCommands = [
  "set a 1",
  "DEL a b c",
  "SUNIONSTORE a b c",
  "SMOVE a b member",
  "XGROUP CREATE a group $",
  "BITOP AND a b c",
  "MSET a 1 b 2",
  "BLPOP a b 0",
  "ZUNION 2 a b WEIGHTS 1 2",
  "BLMPOP 0 2 a b LEFT",
  "ZINTERSTORE a 2 b c AGGREGATE MAX",
  "XREAD COUNT 1 STREAMS a b 0 0",
  "XREADGROUP GROUP group consumer STREAMS a b > >",
  "GEORADIUS a 0 0 1 km STORE b",
  "GEORADIUSBYMEMBER a member 1 km STOREDIST b",
  "SORT a LIMIT 0 1 GET # STORE b",
];

async function errorCodeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return "no error";
  } catch (error) {
    return String((error as { code?: unknown }).code ?? error);
  }
}

export async function postgresRules(
  report: Report,
  { pg }: Drivers,
  env: Readonly<Record<string, string>>,
): Promise<void> {
  const connectionString = `postgres://${env.PGUSER}@${env.PGHOST}:${env.PGPORT}/${env.PGDATABASE}`;
  const open = async () => {
    const client = new pg.Client({ connectionString });
    // Emitted when PostgreSQL closes a connection that idles in a transaction.
    client.on("error", () => undefined);
    await client.connect();
    return client;
  };
  const [one, other, idle] = [await open(), await open(), await open()];
  await one.query(postgresFenceTable);
  await one.query("CREATE TABLE written (resource text, fence bigint)");
  const write = (connection: Postgres, resource: string, token: number) =>
    fencedPostgresTransaction(connection, { resource, token }, () =>
      connection.query("INSERT INTO written VALUES ($1, $2)", [resource, token]),
    );
  const writtenTokens = async (resource: string) =>
    (await other.query("SELECT fence::int AS fence FROM written WHERE resource = $1", [resource])).rows.map(
      (row) => (row as { fence: number }).fence,
    );

  await report.rule("postgres: a write with a token below the highest known one is rejected", async () => {
    for (const token of [9, 9, 10]) await write(one, "order", token);
    equal(await errorCodeOf(write(other, "order", 9)), "STALE_TOKEN");
    await write(other, "order", 10);
    deepEqual(await writtenTokens("order"), [9, 9, 10, 10]);
  });

  await report.rule("postgres: a later holder waits for the current transaction of an earlier one", async () => {
    let later: Promise<unknown> = Promise.resolve();
    await fencedPostgresTransaction(one, { resource: "turns", token: 1 }, async () => {
      later = write(other, "turns", 2);
      await blocked(one);
      await one.query("INSERT INTO written VALUES ('turns', 1)");
    });
    await later;
    deepEqual(await writtenTokens("turns"), [1, 2]);
  });

  await report.rule(
    "postgres: of two concurrent transactions, the second is rejected if its token is smaller",
    async () => {
      let earlier: Promise<string> = Promise.resolve("");
      await fencedPostgresTransaction(one, { resource: "race", token: 2 }, async () => {
        earlier = errorCodeOf(write(other, "race", 1));
        await blocked(one);
      });
      equal(await earlier, "STALE_TOKEN");
      deepEqual(await writtenTokens("race"), []);
    },
  );

  await report.rule("postgres: raising a fence outside a transaction is rejected", async () => {
    match(await errorCodeOf(raisePostgresFence(one, { resource: "alone", token: 1 })), /BEGIN first/);
  });

  await report.rule("postgres: a transaction with a failed statement is reported as rolled back", async () => {
    const call = fencedPostgresTransaction(one, { resource: "failed", token: 1 }, () =>
      one.query("SELECT 1 / 0").catch(() => undefined),
    );
    match(await errorCodeOf(call), /was rolled back/);
  });

  await report.rule("postgres: a fence in the row itself rejects a smaller token", async () => {
    const resource = "row";
    await one.query("INSERT INTO written VALUES ('row', 5)");
    const update = (token: number) =>
      one.query("UPDATE written SET fence = $1 WHERE resource = $2 AND fence <= $1", [token, resource]);
    checkFencedPostgresUpdate(await update(6), { resource, token: 6 });
    const late = await update(5);
    equal(await errorCodeOf((async () => checkFencedPostgresUpdate(late, { resource, token: 5 }))()), "STALE_TOKEN");
  });

  await report.rule(
    "postgres: a holder that idles in its transaction blocks the next one only for a limited time",
    async () => {
      let later: Promise<unknown> = Promise.resolve();
      // The transaction is also idle between its statements, so a short pause of the machine must not end it.
      const idleMsMax = 6_000;
      const early = fencedPostgresTransaction(idle, { resource: "idle", token: 1, idleMsMax }, async () => {
        later = write(other, "idle", 2);
        // Sends no statement until the next holder has finished.
        await later;
        await idle.query("INSERT INTO written VALUES ('idle', 1)");
      });
      ok((await errorCodeOf(early)) !== "no error");
      deepEqual(await writtenTokens("idle"), [2]);
    },
  );
  for (const client of [one, other]) await client.end();

  /** Waits until a transaction waits for a lock of the database. */
  function blocked(connection: Postgres): Promise<void> {
    return until("a transaction waits for another", async () => {
      const { rows } = await connection.query("SELECT 1 FROM pg_locks WHERE NOT granted");
      return rows.length > 0;
    });
  }
}

export async function redisRules(
  report: Report,
  drivers: Drivers,
  env: Readonly<Record<string, string>>,
): Promise<void> {
  const client = drivers.redis.createClient({ url: env.REDIS_URL ?? "", socket: { connectTimeout: patienceMs } });
  await client.connect();

  await report.rule("redis: tokens are compared as numbers of any length", async () => {
    const fenceKey = "order:fence";
    for (const token of [9, 10, 10, 2n ** 60n, 2n ** 60n + 1n]) {
      await fencedRedisCommands(client, { fenceKey, token, commands: [["SET", "order", String(token)]] });
    }
    for (const token of [9, 2n ** 60n]) {
      const commands = [["SET", "order", "stale"] as const];
      equal(await errorCodeOf(fencedRedisCommands(client, { fenceKey, token, commands })), "STALE_TOKEN");
    }
    equal(await client.get("order"), String(2n ** 60n + 1n));
  });

  await report.rule("redis: exactly the replies of the commands are returned, in order", async () => {
    const replies = await fencedRedisCommands(client, {
      fenceKey: "replies:fence",
      token: 1,
      commands: [
        ["GET", "replies:none"],
        ["RPUSH", "replies:list", "a b", "ü"],
        ["LRANGE", "replies:list", "0", "-1"],
        ["SET", "replies:text", ""],
      ],
    });
    deepEqual(replies, [null, 2, ["a b", "ü"], "OK"]);
  });

  await report.rule("redis: without commands only the fence is raised", async () => {
    deepEqual(await fencedRedisCommands(client, { fenceKey: "raised:fence", token: 2, commands: [] }), []);
    const commands = [["SET", "raised", "stale"] as const];
    equal(
      await errorCodeOf(fencedRedisCommands(client, { fenceKey: "raised:fence", token: 1, commands })),
      "STALE_TOKEN",
    );
    equal(await client.get("raised"), null);
  });

  await report.rule("redis: the error of a command is returned to the caller", async () => {
    const commands = [["INCR", "replies:list"] as const];
    match(await errorCodeOf(fencedRedisCommands(client, { fenceKey: "wrong:fence", token: 1, commands })), /WRONGTYPE/);
  });

  await report.rule("redis: the guard takes the same words for keys as the server", async () => {
    for (const words of keyedCommands.map((command) => command.split(" "))) {
      const keys = keyIndexesOf(words).map((index) => words[index]);
      deepEqual(keys, await client.sendCommand(["COMMAND", "GETKEYS", ...words]), words.join(" "));
    }
  });

  await report.rule("redis: the key prefix of ioredis applies to all keys, and to nothing else", async () => {
    const redis = new drivers.ioredis.Redis(env.REDIS_URL ?? "", { keyPrefix: "app:" });
    const adapter: RedisClient = {
      eval: (script, { keys, arguments: args }) => redis.eval(script, keys.length, ...keys, ...args),
    };
    const commands: RedisCommand[] = [
      ["SET", "report", "report"],
      ["MSET", "one", "1", "two", "2"],
      ["RENAME", "two", "three"],
    ];
    try {
      await fencedRedisCommands(adapter, { fenceKey: "fence", token: 7, commands });
      deepEqual(await redis.mget("fence", "report", "one", "two", "three"), ["7", "report", "1", null, "2"]);
    } finally {
      await redis.quit();
    }
  });

  await report.rule("redis: the longest command runs, and a longer one is rejected before any has run", async () => {
    const push = (token: number, count: number) => {
      const commands: RedisCommand[] = [
        ["INCR", "long:calls"],
        ["RPUSH", "long:list", ...Array<string>(count).fill("x")],
      ];
      return fencedRedisCommands(client, { fenceKey: "long:fence", token, commands });
    };
    deepEqual(await push(1, 7_995), [1, 7_995]);
    equal(await errorCodeOf(push(2, 7_996)), "INVALID");
    deepEqual([await client.get("long:calls"), await client.get("long:fence")], ["1", "1"]);
  });
  await client.close();
}

/** A proxy that drops the response to the first PUT, after the server has applied it and `between` has run. */
async function startLosingProxy(target: string, between: () => Promise<unknown>) {
  let puts = 0;
  const proxy = createServer((incoming, outgoing) => {
    const { method, headers, url = "" } = incoming;
    const isLost = method === "PUT" && ++puts === 1;
    const forwarded = request(new URL(url, target), { method, headers }, (response) => {
      if (!isLost) return void response.pipe(outgoing.writeHead(response.statusCode ?? 500, response.headers));
      response.resume();
      void between().finally(() => outgoing.destroy());
    });
    incoming.pipe(forwarded);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return {
    endpoint: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    puts: () => puts,
    close: () => proxy.close().closeAllConnections(),
  };
}

export async function s3Rules(report: Report, drivers: Drivers, env: Readonly<Record<string, string>>): Promise<void> {
  const storeAt = (endpoint: string) =>
    new drivers.s3.S3({
      endpoint,
      region: env.AWS_REGION ?? "",
      forcePathStyle: true,
      credentials: { accessKeyId: env.AWS_ACCESS_KEY_ID ?? "", secretAccessKey: env.AWS_SECRET_ACCESS_KEY ?? "" },
    });
  const store = storeAt(env.AWS_ENDPOINT_URL ?? "");
  const at = (key: string) => ({ bucket: env.BUCKET ?? "", key });
  const append =
    (word: string) =>
    (words: readonly string[] = []) => [...words, word];

  await report.rule("s3: the server rejects a PUT whose condition is false", () =>
    checkS3Conditions(store, at("conditions")),
  );

  await report.rule("s3: a write with a token below that of the document is rejected", async () => {
    for (const token of [9, 10]) await fencedS3Update(store, { ...at("order"), token }, append(`by ${token}`));
    equal(await errorCodeOf(fencedS3Update(store, { ...at("order"), token: 9 }, append("stale"))), "STALE_TOKEN");
    deepEqual(await readFencedS3(store, at("order")), { value: ["by 9", "by 10"], token: 10n });
  });

  await report.rule("s3: the write of a holder that was paused after reading is rejected", async () => {
    await fencedS3Update(store, { ...at("pause"), token: 1 }, append("first"));
    const late = fencedS3Update(store, { ...at("pause"), token: 1 }, async (words: readonly string[] = []) => {
      // The next holder writes the same value, but the ETag must still change.
      await fencedS3Update(store, { ...at("pause"), token: 2 }, () => words);
      return [...words, "stale"];
    });
    equal(await errorCodeOf(late), "STALE_TOKEN");
    deepEqual(await readFencedS3(store, at("pause")), { value: ["first"], token: 2n });
  });

  await report.rule("s3: no concurrent change is lost", async () => {
    const words = ["a", "b", "c", "d"];
    await Promise.all(words.map((word) => fencedS3Update(store, { ...at("crowd"), token: 1 }, append(word))));
    const found = await readFencedS3<string[]>(store, at("crowd"));
    deepEqual(found?.value.sort(), words);
  });

  const released = createRequire(import.meta.url)(
    join(await buildRelease("9e4d005c"), "dist/src/client/guards/index.cjs"),
  ) as { readonly fencedS3Update: typeof fencedS3Update };

  for (const [who, update, token, expected] of [
    ["the same holder", fencedS3Update, 1, "no error"],
    ["the next holder", fencedS3Update, 2, "no error"],
    ["the guard of 9e4d005c", released.fencedS3Update, 2, "UNKNOWN_OUTCOME"],
  ] as const) {
    await report.rule(`s3: a PUT that the SDK repeats after a write of ${who} is applied once`, async () => {
      const place = at(`repeat-${who.replaceAll(" ", "-")}`);
      const proxy = await startLosingProxy(env.AWS_ENDPOINT_URL ?? "", () =>
        update(store, { ...place, token }, append("B")),
      );
      const code = await errorCodeOf(fencedS3Update(storeAt(proxy.endpoint), { ...place, token: 1 }, append("A")));
      proxy.close();
      deepEqual([code, proxy.puts(), (await readFencedS3(store, place))?.value], [expected, 2, ["A", "B"]]);
    });
  }

  await report.rule("s3: this guard and that of 9e4d005c share a document, also when they collide", async () => {
    const options = { ...at("mixed"), token: 1 };
    await released.fencedS3Update(store, options, append("a"));
    await fencedS3Update(store, options, append("b"));
    await fencedS3Update(store, options, async (words: readonly string[] = []) => {
      if (!words.includes("c")) await released.fencedS3Update(store, options, append("c"));
      return [...words, "d"];
    });
    deepEqual((await readFencedS3(store, options))?.value, ["a", "b", "c", "d"]);
  });

  await report.rule("s3: a missing bucket is an error, not an empty document", async () => {
    const nowhere = { bucket: "no-such-bucket", key: "a", token: 1 };
    match(await errorCodeOf(fencedS3Update(store, nowhere, append("a"))), /NoSuchBucket/);
  });
}
