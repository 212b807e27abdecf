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

// A warningCounter counts the records of a logger.
type warningCounter struct{}

func (warningCounter) Write(record []byte) (int, error) {
	warnings.Add(1)
	return len(record), nil
}

func connectLockmgr(int) client {
	counter := slog.NewTextHandler(warningCounter{}, &slog.HandlerOptions{Level: slog.LevelWarn})
	// Release returns unconfirmed after the request timeout, which would hide the rest of a long wait.
	config := lockmgr.Config{TTL: *ttl, RequestTimeout: time.Hour, Logger: slog.New(counter)}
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
