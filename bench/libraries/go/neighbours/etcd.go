package main

import (
	"context"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// The default of lockmgr, so that both systems can lose locks equally soon. With -looping, etcd has its own default.
const ttlSeconds = 10

type etcdClient struct {
	*clientv3.Client
	mutex   sync.Mutex
	session *concurrency.Session
}

func connectEtcd() (client, error) {
	connected, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), Logger: zap.NewNop()})
	return &etcdClient{Client: connected}, err
}

func (c *etcdClient) acquire(name string) (<-chan struct{}, func() error, error) {
	session, err := c.liveSession()
	if err != nil {
		return nil, nil, err
	}
	lock := concurrency.NewMutex(session, name)
	return session.Done(), func() error {
		err := lock.Unlock(context.Background())
		if isLost(session) {
			return errLost
		}
		return err
	}, lock.Lock(context.Background())
}

// liveSession replaces a lost session, as lockmgr's client does by itself.
func (c *etcdClient) liveSession() (session *concurrency.Session, err error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.session == nil || isLost(c.session) {
		var options []concurrency.SessionOption
		if !*looping {
			options = append(options, concurrency.WithTTL(ttlSeconds))
		}
		c.session, err = concurrency.NewSession(c.Client, options...)
	}
	return c.session, err
}

func isLost(session *concurrency.Session) bool {
	select {
	case <-session.Done():
		return true
	default:
		return false
	}
}
