package main

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"lockmgr"
)

// A client moves to the leader after this many requests (M1 of PROTOCOL.md).
const busyRequests = 32

func joinLockmgr(name, election string, logger *slog.Logger) pair {
	ctx := context.Background()
	// The timeout lets a crowd grow beyond the cluster's capacity.
	client, err := lockmgr.Connect(ctx, *endpoints, lockmgr.Config{Logger: logger, CAFile: *caFile, ConnectTimeout: time.Minute})
	check(err)
	lock, err := client.Acquire(ctx, name)
	check(err)
	context.AfterFunc(lock.Context(), func() { logger.Info("crowd-loss") })
	if *leader != "" {
		var requests sync.WaitGroup
		for range busyRequests {
			requests.Go(func() { client.Acquire(ctx, name, lockmgr.Try()) }) // Each is denied.
		}
		requests.Wait()
	}
	go func() {
		if _, err := client.Campaign(ctx, election, ""); err != nil {
			logger.Info("crowd-error", "error", err)
		}
	}()
	return func(name string) error { return client.WithLock(ctx, name, func(context.Context) error { return nil }) }
}
