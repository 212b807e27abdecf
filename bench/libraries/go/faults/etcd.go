package main

import (
	"context"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// By default, etcd's library has no keepalive and no call timeout. Its documentation advises both, and
// WithRequireLeader, but gives no values. So etcd-tuned takes the defaults of etcdctl (etcdctl/ctlv3/ctl.go): these
// two, and 5 s for a call. gRPC raises the keepalive time to its minimum of 10 s, for etcdctl too.
const (
	keepaliveTime    = 2 * time.Second
	keepaliveTimeout = 6 * time.Second
)

type etcdClient struct {
	client  *clientv3.Client
	session *concurrency.Session
	mutex   *concurrency.Mutex
}

func isTuned() bool { return *library == "etcd-tuned" }

func connectEtcd(number int) client {
	all := strings.Split(*endpoints, ",")
	// Renewals would prefer the node that accepts connections fastest. This spreads them evenly.
	config := clientv3.Config{Endpoints: []string{all[number%len(all)]}, Logger: zap.NewNop()}
	if isTuned() {
		config.DialKeepAliveTime, config.DialKeepAliveTimeout = keepaliveTime, keepaliveTimeout
	}
	connected, err := clientv3.New(config)
	check(err)
	c := &etcdClient{client: connected}
	_, err = c.acquire(lockName(number, -1))
	check(err)
	check(c.release())
	connected.SetEndpoints(all...) // The stream of renewals stays where it is.
	return c
}

func callContext() (context.Context, context.CancelFunc) {
	if isTuned() {
		return context.WithTimeout(clientv3.WithRequireLeader(context.Background()), *callTimeout)
	}
	return context.WithCancel(context.Background())
}

func (c *etcdClient) acquire(name string) (<-chan struct{}, error) {
	if err := c.ensureSession(); err != nil {
		return nil, err
	}
	ctx, cancel := callContext()
	defer cancel()
	c.mutex = concurrency.NewMutex(c.session, name)
	return c.session.Done(), c.mutex.Lock(ctx)
}

func (c *etcdClient) release() error {
	ctx, cancel := callContext()
	defer cancel()
	return c.mutex.Unlock(ctx)
}

// ensureSession replaces a lost session, as lockmgr's client does by itself.
func (c *etcdClient) ensureSession() error {
	if c.session != nil {
		select {
		case <-c.session.Done():
		default:
			return nil
		}
	}
	ctx, cancel := callContext()
	defer cancel()
	lease, err := c.client.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return err
	}
	c.session, err = concurrency.NewSession(c.client, concurrency.WithLease(lease.ID))
	return err
}
