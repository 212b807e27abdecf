// The rules of the guard for Redis, with a real server.

import { deepEqual, equal, match } from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fencedRedisCommands, type RedisClient, type RedisCommand } from "../../../src/client/guards/index.cts";
import { keyIndexesOf } from "../../../src/client/guards/redis-keys.cts";
import { passes, startProxy } from "../../support/nodes/tcp-proxy.ts";
import { patienceMs, until } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root } from "../../support/run.ts";
import { onPage } from "../fencing/snippets.ts";
import { type Environment, errorCodeOf, load } from "./packages.ts";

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

export async function redisRules(report: Report, env: Environment): Promise<void> {
  const client = load("redis").createClient({ url: env.REDIS_URL ?? "", socket: { connectTimeout: patienceMs } });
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
    const redis = new (load("ioredis").Redis)(env.REDIS_URL ?? "", { keyPrefix: "app:" });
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

  await report.rule(
    "redis: with the ioredis example of examples/fencing, a lost reply repeats no command",
    async () => {
      const url = new URL(env.REDIS_URL ?? "");
      const proxy = await startProxy(Number(url.port));
      url.port = String(proxy.port);
      const program = `${onPage("import { Redis }")}
      const { once } = await import("node:events");
      const { fencedRedisCommands } = await import("lockmgr/guards");
      const options = { fenceKey: "charges:fence", token: 5, commands: [["INCR", "charges"]] };
      const charge = () => fencedRedisCommands(adapter, options).then(String, () => "failed");
      redis.on("error", () => {});
      console.log(await charge());
      await once(process.stdin, "data");
      console.log(await charge(), await charge());
      process.exit();`;
      const child = spawn(process.execPath, ["--input-type=module", "--eval", program], {
        cwd: join(root, "examples"),
        env: { ...process.env, REDIS_URL: url.href },
        stdio: ["pipe", "pipe", "inherit"],
      });
      try {
        const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
        equal((await lines.next()).value, "1");
        proxy.treat("back", { type: "swallow" });
        child.stdin.write("go");
        await until("Redis has run the second script", async () => (await client.get("charges")) === "2");
        proxy.cut(true);
        proxy.treat("back", passes);
        proxy.cut(false);
        equal((await lines.next()).value, "failed 3");
      } finally {
        child.kill();
        await proxy.close();
      }
    },
  );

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

  const append = (redis: RedisClient, key: string, token: number) =>
    errorCodeOf(
      fencedRedisCommands(redis, { fenceKey: `${key}:fence`, token, commands: [["APPEND", key, `${token} `]] }),
    );

  await report.rule("redis: concurrent calls on one connection each get their own result", async () => {
    const codes = await Promise.all([2, 1, 3, 2, 3].map((token) => append(client, "shared", token)));
    deepEqual(codes, ["no error", "STALE_TOKEN", "no error", "STALE_TOKEN", "no error"]);
    equal(await client.get("shared"), "2 3 3 ");
  });

  await report.rule("redis: a multi() is rejected and stays empty, and its client is accepted meanwhile", async () => {
    const multi = client.multi();
    deepEqual([await append(multi, "multi", 2), await append(client, "multi", 1)], ["INVALID", "no error"]);
    deepEqual([await multi.exec(), await client.get("multi")], [[], "1 "]);
  });

  await report.rule("redis: after a MULTI of another job the outcome is unknown, and the fence holds", async () => {
    await append(client, "queued", 2);
    await client.sendCommand(["MULTI"]);
    const codes = [await append(client, "queued", 1), await append(client, "queued", 3)];
    await client.sendCommand(["EXEC"]);
    deepEqual([codes, await client.get("queued")], [["UNKNOWN_OUTCOME", "UNKNOWN_OUTCOME"], "2 3 "]);
  });

  await report.rule("redis: in a pipeline of ioredis the outcome is unknown, and the fence holds", async () => {
    await append(client, "piped", 2);
    const redis = new (load("ioredis").Redis)(env.REDIS_URL ?? "", { keyPrefix: "" });
    const pipeline = redis.pipeline();
    const adapter: RedisClient = {
      eval: (script, { keys, arguments: args }) => pipeline.eval(script, keys.length, ...keys, ...args),
    };
    const codes = [await append(adapter, "piped", 1), await append(adapter, "piped", 3)];
    await pipeline.exec().finally(() => redis.quit());
    deepEqual([codes, await client.get("piped")], [["UNKNOWN_OUTCOME", "UNKNOWN_OUTCOME"], "2 3 "]);
  });
  await client.close();
}
