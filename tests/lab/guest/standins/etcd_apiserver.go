//go:build etcd

package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

func runEtcdAPIServer(args []string) int { return serveAPI(args, connectEtcd) }

// connectEtcd sets the client up as the real API server does (k8s.io/apiserver, storagebackend/factory/etcd3.go), with
// gRPC's own back-off. So an API server that finds no etcd within 20 s of its start ends.
func connectEtcd(flags datastoreFlags) (http.Handler, error) {
	secure, err := transport.TLSInfo{CertFile: flags.cert, KeyFile: flags.key, TrustedCAFile: flags.ca}.ClientConfig()
	if err != nil {
		return nil, err
	}
	etcd, err := clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(flags.servers, ","),
		TLS:                  secure,
		DialTimeout:          20 * time.Second,
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
		DialOptions:          []grpc.DialOption{grpc.WithBlock()},
		Logger:               zap.NewNop(),
	})
	if err != nil {
		return nil, fmt.Errorf("error creating storage factory: %w", err)
	}
	go keepWatching(etcd)
	return front{etcdKeys{etcd}}.routes(), nil
}

// keepWatching holds a watch as the real caches do. gRPC sends keepalives only on a connection with a stream.
func keepWatching(etcd *clientv3.Client) {
	ctx := clientv3.WithRequireLeader(context.Background())
	for {
		for answer := range etcd.Watch(ctx, "/registry/", clientv3.WithPrefix(), clientv3.WithProgressNotify()) {
			if err := answer.Err(); err != nil {
				log.Printf("watch: %v", err)
			}
		}
		time.Sleep(time.Second)
	}
}

// etcdKeys are keys in etcd; a row's id is its revision. Nothing is compacted.
type etcdKeys struct{ etcd *clientv3.Client }

func (k etcdKeys) put(ctx context.Context, name string, value []byte) (int64, error) {
	return k.putIf(ctx, name, string(value))
}

func (k etcdKeys) swap(ctx context.Context, name, value string, newest int64) (int64, error) {
	return k.putIf(ctx, name, value, clientv3.Compare(clientv3.ModRevision(name), "=", newest))
}

func (k etcdKeys) putIf(ctx context.Context, name, value string, conditions ...clientv3.Cmp) (int64, error) {
	answer, err := k.etcd.Txn(ctx).If(conditions...).Then(clientv3.OpPut(name, value)).Commit()
	if err != nil {
		return 0, err
	}
	if !answer.Succeeded {
		return 0, errChanged
	}
	return answer.Header.Revision, nil
}

func (k etcdKeys) find(ctx context.Context, name string) (found, error) {
	answer, err := k.etcd.Get(ctx, name)
	if err != nil || len(answer.Kvs) == 0 {
		return found{}, err
	}
	return found{id: answer.Kvs[0].ModRevision, value: answer.Kvs[0].Value}, nil
}

func (k etcdKeys) list(ctx context.Context, prefix string) ([]row, error) {
	answer, err := k.etcd.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	var rows []row
	for _, pair := range answer.Kvs {
		rows = append(rows, row{string(pair.Key), pair.Value})
	}
	return rows, nil
}

func (k etcdKeys) ping(ctx context.Context) error {
	_, err := k.etcd.Get(ctx, "/registry/health")
	return err
}
