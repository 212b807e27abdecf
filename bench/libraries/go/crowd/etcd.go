package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const ttlSeconds = 10

func joinEtcd(name, election string, logger *slog.Logger) pair {
	ctx := context.Background()
	config := clientv3.Config{
		Endpoints:   strings.Split(cmp.Or(*leader, *endpoints), ","),
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithChainStreamInterceptor(logOutages(logger))},
	}
	if *caFile != "" {
		authority, err := os.ReadFile(*caFile)
		check(err)
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(authority)
	}
	client, err := clientv3.New(config)
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds))
	check(err)
	check(concurrency.NewMutex(session, name).Lock(ctx))
	if *leader != "" {
		client.SetEndpoints(strings.Split(*endpoints, ",")...) // The stream of renewals stays where it is.
	}
	go func() {
		<-session.Done()
		logger.Info("crowd-loss")
	}()
	go func() {
		if err := concurrency.NewElection(session, election).Campaign(ctx, ""); err != nil {
			logger.Info("crowd-error", "error", err)
		}
	}()
	return func(name string) error {
		mutex := concurrency.NewMutex(session, name)
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}
}

// logOutages logs what lockmgr's client logs by itself: the end of the stream of renewals, and the next confirmed one.
func logOutages(logger *slog.Logger) grpc.StreamClientInterceptor {
	var isAway atomic.Bool
	return func(ctx context.Context, description *grpc.StreamDesc, connection *grpc.ClientConn, method string,
		open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		stream, err := open(ctx, description, connection, method, options...)
		if err != nil || method != "/etcdserverpb.Lease/LeaseKeepAlive" {
			return stream, err
		}
		return renewals{stream, &isAway, logger}, nil
	}
}

type renewals struct {
	grpc.ClientStream
	isAway *atomic.Bool
	logger *slog.Logger
}

func (r renewals) RecvMsg(message any) error {
	err := r.ClientStream.RecvMsg(message)
	if wasAway := r.isAway.Swap(err != nil); err != nil && !wasAway {
		r.logger.Info("disconnected")
	} else if err == nil && wasAway {
		r.logger.Info("reconnected")
	}
	return err
}
