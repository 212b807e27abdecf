// Fencing for Redis: a script that checks the fencing token and runs the commands in one atomic step. Works with every
// driver that has the `eval` method of node-redis.

import { LockError } from "../errors.cts";
import { type FencedBy, staleToken, tokenText } from "./fence.cts";
import { keyIndexesOf } from "./redis-keys.cts";

/**
 * A client or cluster of node-redis. It must not resend a script after a lost reply, because the commands would run
 * twice. ioredis needs `autoResendUnfulfilledCommands: false` for that, and an adapter (examples/fencing).
 */
export interface RedisClient {
  eval(script: string, options: { keys: string[]; arguments: string[] }): Promise<unknown>;
}

/**
 * A command: `["SET", "report:7", "done"]`. The guard knows which arguments of the commands of Redis are keys. For a
 * command of a module, it takes the first argument as the only key.
 */
export type RedisCommand = readonly [name: string, key: string, ...rest: string[]];

export interface FencedCommandsOptions {
  /**
   * The key under which Redis stores the highest token. In a Redis Cluster it needs the same hash tag as the keys of
   * the commands, for example `{report:7}:fence` and `{report:7}`.
   */
  readonly fenceKey: string;
  /** The fencing token of the grant. */
  readonly token: FencedBy["token"];
  /** Run in order and atomically. Each can have up to 7,997 words, including its name. */
  readonly commands: readonly RedisCommand[];
}

/** Lua's `unpack` has a stack of 8,000 values, which includes its own three arguments. */
const wordsMax = 7_997;

// Compares tokens as decimal text, because Lua's numbers are only exact up to 2^53. After the token, ARGV has for each
// command a layout with one letter per word, and its words that are not keys. The keys come from KEYS, because a driver
// may add a prefix to them.
const script = `
local fence, token, last = KEYS[1], ARGV[1], redis.call('GET', KEYS[1])
if last and (#last > #token or (#last == #token and last > token)) then return {0, last} end
redis.call('SET', fence, token)
local replies, key, argument = {1}, 2, 2
while argument <= #ARGV do
  local layout, words = ARGV[argument], {}
  argument = argument + 1
  for index = 1, #layout do
    if layout:sub(index, index) == 'k' then
      words[index], key = KEYS[key], key + 1
    else
      words[index], argument = ARGV[argument], argument + 1
    end
  end
  replies[#replies + 1] = redis.call(unpack(words, 1, #layout))
end
return replies`;

/**
 * Runs commands if no greater token has been used with `fenceKey`, and returns their replies. Without commands it only
 * records the token; do that before you read what you are going to change.
 *
 * Protects the keys of these commands from all writes that are fenced with the same `fenceKey`. After one with a
 * greater token, none with a smaller token can write.
 *
 * Does not protect from writes without a fence, or from data loss in Redis: a crash (`appendfsync everysec`) or a
 * fail-over to a lagging replica can also lose the latest token. Without the key every token is accepted, so use
 * `maxmemory-policy noeviction` and do not set an expiry on it. If a command fails, the commands before it are not
 * undone, as always in Redis.
 *
 * @throws LockError `STALE_TOKEN` if a greater token has been used. No command has run then.
 * @throws LockError `INVALID` if a command has too many words, or `client` is a `multi()`. No command has run then.
 * @throws LockError `UNKNOWN_OUTCOME` if the script was only queued, by MULTI or a pipeline. It may still run, with its
 * check of the token.
 */
export async function fencedRedisCommands(client: RedisClient, options: FencedCommandsOptions): Promise<unknown[]> {
  const { fenceKey, token, commands } = options;
  if ("execAsPipeline" in client) {
    throw new LockError("INVALID", "the guard cannot run in multi(): pass the client, and all commands in one call");
  }
  const encoded = commands.map(encode);
  const result = await client.eval(script, {
    keys: [fenceKey, ...encoded.flatMap(({ keys }) => keys)],
    arguments: [tokenText(token), ...encoded.flatMap(({ args }) => args)],
  });
  if (!Array.isArray(result)) {
    const why = "the script has returned no array. Inside MULTI or a pipeline it is only queued, and may still run";
    throw new LockError("UNKNOWN_OUTCOME", `unexpected reply from Redis: ${why}`);
  }
  const [accepted, ...replies] = result as unknown[];
  if (Number(accepted) !== 1) throw staleToken({ resource: fenceKey, token }, String(replies[0]));
  return replies;
}

/** The parts of KEYS and ARGV for one command. */
function encode(command: RedisCommand): { readonly keys: string[]; readonly args: string[] } {
  if (command.length > wordsMax) {
    const problem = `the command ${command[0]} has ${command.length} words (maximum ${wordsMax} in a Redis script)`;
    throw new LockError("INVALID", `${problem}: split it into several commands of the same call`);
  }
  const keyIndexes = new Set(keyIndexesOf(command));
  const layout = command.map((_, index) => (keyIndexes.has(index) ? "k" : "a")).join("");
  return {
    keys: command.filter((_, index) => keyIndexes.has(index)),
    args: [layout, ...command.filter((_, index) => !keyIndexes.has(index))],
  };
}
