// Locks the list that its second argument names, reads a line, and appends it to that list behind a fence, in Redis or
// in S3. Copy redis.go or s3.go into your program: neither needs another file.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/redis/go-redis/v9"

	"lockmgr"
)

type store func(ctx context.Context, name string, token uint64, line string) error

func main() {
	stores := map[string]store{"redis": appendInRedis, "s3": appendInS3}
	if len(os.Args) != 3 || stores[os.Args[1]] == nil {
		log.Fatal("usage: stores redis|s3 NAME")
	}
	switch err := edit(context.Background(), os.Args[2], stores[os.Args[1]]); {
	case err == nil:
		fmt.Println("stored")
	case errors.Is(err, lockmgr.ErrStaleToken):
		fmt.Println("rejected: a later holder has written")
	default:
		log.Fatal(err)
	}
}

func edit(ctx context.Context, name string, write store) error {
	client, err := lockmgr.Connect(ctx, cmp.Or(os.Getenv("LOCKMGR_ENDPOINTS"), "localhost:9090"), lockmgr.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	return client.WithLock(ctx, name, func(held context.Context) error {
		fmt.Printf("holds token %d; type a line\n", lockmgr.Token(held))
		input := bufio.NewScanner(os.Stdin)
		if !input.Scan() {
			return cmp.Or(input.Err(), io.EOF)
		}
		// With held, a loss that the client has noticed would cancel the write before the fence rejects it.
		return write(ctx, name, lockmgr.Token(held), input.Text())
	})
}

func appendInRedis(ctx context.Context, name string, token uint64, line string) error {
	options, err := redis.ParseURL(cmp.Or(os.Getenv("REDIS_URL"), "redis://localhost:6379"))
	if err != nil {
		return err
	}
	client := redis.NewClient(options)
	defer client.Close()
	// The braces are a hash tag, which keeps both keys on one node of a Redis Cluster.
	list := "{" + name + "}"
	_, err = fencedRedisCommands(ctx, client, list+":fence", token, []any{"RPUSH", redisKey(list), line})
	return err
}

func appendInS3(ctx context.Context, name string, token uint64, line string) error {
	settings, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return err
	}
	document := s3Document{
		client: s3.NewFromConfig(settings, func(options *s3.Options) { options.UsePathStyle = true }),
		bucket: cmp.Or(os.Getenv("BUCKET"), "lockmgr-example"),
		key:    name,
	}
	if err := document.checkConditions(ctx); err != nil {
		return err
	}
	_, err = fencedS3Update(ctx, document, token, func(lines []string) ([]string, error) {
		return append(lines, line), nil
	})
	return err
}
