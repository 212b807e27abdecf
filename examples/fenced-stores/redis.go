// Fencing for Redis: a script checks the token and runs the commands in one atomic step. The fence is a key with the
// greatest token as decimal text, as for fencedRedisCommands of the TypeScript SDK.

package main

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"lockmgr"
)

// A redisKey marks a word of a command as a key. A cluster routes the script by its keys.
type redisKey string

// Lua's unpack has a stack of 8,000 values, which includes its own three arguments.
const redisWordsMax = 7_997

// Compares tokens as decimal text, because Lua's numbers are only exact up to 2^53. After the token, ARGV has for each
// command a layout with one letter per word, and its words that are not keys.
const redisScript = `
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
return replies`

// sentOnce stops go-redis from repeating a script whose response was lost: the fence accepts an equal token, so the
// commands would run twice.
type sentOnce struct{ *redis.Cmd }

func (sentOnce) NoRetry() bool { return true }

// fencedRedisCommands runs the commands unless a greater token has been used with fenceKey, and returns their replies.
// Without commands it only records the token; do that before you read what you are going to change.
//
// After [lockmgr.ErrStaleToken] or [lockmgr.ErrInvalid], no command has run. After an error of the connection, they may
// have run. If a command fails, those before it are not undone.
//
// Redis must keep fenceKey, because it accepts every token without it: set no expiry, and use the maxmemory-policy
// noeviction. A crash or a fail-over to a lagging replica can lose the latest token.
func fencedRedisCommands(
	ctx context.Context, client redis.UniversalClient, fenceKey string, token uint64, commands ...[]any,
) ([]any, error) {
	if token == 0 {
		return nil, fmt.Errorf("%w: the fencing token is 0 (minimum 1)", lockmgr.ErrInvalid)
	}
	keys, arguments := []any{fenceKey}, []any{token}
	for _, command := range commands {
		if len(command) == 0 || len(command) > redisWordsMax {
			return nil, fmt.Errorf("%w: a command has %d words (1 to %d)", lockmgr.ErrInvalid, len(command), redisWordsMax)
		}
		layout := make([]byte, len(command))
		arguments = append(arguments, layout)
		for index, word := range command {
			if key, isKey := word.(redisKey); isKey {
				layout[index], keys = 'k', append(keys, string(key))
			} else {
				layout[index], arguments = 'a', append(arguments, word)
			}
		}
	}
	script := redis.NewCmd(ctx, append(append([]any{"eval", redisScript, len(keys)}, keys...), arguments...)...)
	script.SetFirstKeyPos(3)
	if err := client.Process(ctx, sentOnce{script}); err != nil {
		return nil, err
	}
	replies, _ := script.Val().([]any)
	if len(replies) == 0 {
		return nil, fmt.Errorf("%w: the script was only queued by MULTI, and may still run", lockmgr.ErrUnknownOutcome)
	}
	if replies[0] != int64(1) {
		return nil, fmt.Errorf("%w: %s has already accepted token %v", lockmgr.ErrStaleToken, fenceKey, replies[1])
	}
	return replies[1:], nil
}
