package main

import (
	"context"
	"log/slog"
	"time"

	"lockmgr"
)

type lockmgrClient struct {
	client *lockmgr.Client
	lock   *lockmgr.Lock
}

func connectLockmgr(int) client {
	// Release returns unconfirmed after the request timeout, which would hide the rest of a long wait.
	config := lockmgr.Config{TTL: *ttl, RequestTimeout: time.Hour, Logger: slog.New(slog.DiscardHandler)}
	connected, err := lockmgr.Connect(context.Background(), *endpoints, config)
	check(err)
	return &lockmgrClient{client: connected}
}

func (c *lockmgrClient) acquire(name string) (lost <-chan struct{}, err error) {
	if c.lock, err = c.client.Acquire(context.Background(), name); err != nil {
		return nil, err
	}
	return c.lock.Context().Done(), nil
}

func (c *lockmgrClient) release() error {
	if c.lock.Release() == nil {
		return nil
	}
	// The lock is lost, which needs no response. The wait lasts until the service responds again.
	_, err := c.client.Check(context.Background(), "any")
	return err
}
