// Replaces main.go of examples/fenced-stores, so that a test can choose the tokens. It has the lines of
// driver-process.ts, with these commands, each of which appends a word to the list KEY:
//
//	redis URL KEY TOKEN WORD
//	s3 ENDPOINT BUCKET/KEY TOKEN WORD   the word "paused" waits after the first read, until the next command "resume"
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/redis/go-redis/v9"

	"lockmgr"
)

func main() {
	resume := make(chan struct{})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Split(input.Text(), "\t")
		if words[1] == "resume" {
			resume <- struct{}{}
			continue
		}
		pause := sync.OnceFunc(func() {
			fmt.Printf("%s\tpaused\t\n", words[0])
			<-resume
		})
		go func() {
			outcome, text := "ok", ""
			if err := write(words[1], words[2], words[3], words[4], words[5], pause); err != nil {
				code := lockmgr.Code("error")
				errors.As(err, &code)
				outcome, text = string(code), strconv.Quote(err.Error())
			}
			fmt.Printf("%s\t%s\t%s\n", words[0], outcome, text)
		}()
	}
}

func write(store, url, key, tokenText, word string, pause func()) error {
	ctx := context.Background()
	token, err := strconv.ParseUint(tokenText, 10, 64)
	if err != nil {
		return err
	}
	if store == "redis" {
		options, err := redis.ParseURL(url)
		if err != nil {
			return err
		}
		options.ReadTimeout, options.DialTimeout = -1, 1<<62 // The test has its own limit.
		client := redis.NewClient(options)
		defer client.Close()
		_, err = fencedRedisCommands(ctx, client, key+":fence", token, []any{"RPUSH", redisKey(key), word})
		return err
	}
	settings, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return err
	}
	client := s3.NewFromConfig(settings, func(options *s3.Options) {
		options.UsePathStyle, options.BaseEndpoint = true, &url
	})
	bucket, key, _ := strings.Cut(key, "/")
	_, err = fencedS3Update(ctx, s3Document{client, bucket, key}, token, func(words []string) ([]string, error) {
		if word == "paused" {
			pause()
		}
		return append(words, word), nil
	})
	return err
}
