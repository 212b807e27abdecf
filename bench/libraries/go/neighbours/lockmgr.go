package main

import (
	"context"
	"log/slog"
	"time"

	"lockmgr"
)

// The default. After this time, Release returns without an error, although the service has not confirmed it.
const requestTimeout = 10 * time.Second

type lockmgrClient struct{ *lockmgr.Client }

func connectLockmgr() (client, error) {
	config := lockmgr.Config{RequestTimeout: requestTimeout, Logger: slog.New(slog.DiscardHandler)}
	connected, err := lockmgr.Connect(context.Background(), *endpoints, config)
	return lockmgrClient{connected}, err
}

func (c lockmgrClient) acquire(name string) (<-chan struct{}, func() error, error) {
	lock, err := c.Acquire(context.Background(), name)
	if err != nil {
		return nil, nil, err
	}
	return lock.Context().Done(), func() error {
		start := time.Now()
		if lock.Release() != nil {
			return errLost
		}
		if time.Since(start) >= requestTimeout {
			return context.DeadlineExceeded
		}
		return nil
	}, nil
}
