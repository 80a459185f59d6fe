//go:build etcd

package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

func runAPIServer(args []string) int { return serveAPI(args, connectDatastore) }

func connectDatastore(flags datastoreFlags) (http.Handler, error) {
	etcd, err := datastoreClient(flags)
	if err != nil {
		return nil, fmt.Errorf("error creating storage factory: %w", err)
	}
	mux := front{etcdKeys{etcd}}.routes()
	mux.HandleFunc("GET /watch/{prefix}", serveWatch(etcdKeys{etcd}))
	mux.HandleFunc("GET /apis/k8sd.io/v1alpha/upgrades", serveUpgrades)
	mux.HandleFunc("PUT /expiring/{key}", etcdKeys{etcd}.putExpiring)
	// No kubelet registers with the stand-in.
	mux.HandleFunc("GET /api/v1/nodes", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"metadata": {}, "items": []}`)
	})
	watched := "/registry/"
	if socket, ok := strings.CutPrefix(flags.servers, "unix://"); ok {
		mux.HandleFunc("GET /cluster", func(w http.ResponseWriter, r *http.Request) {
			if text, err := fetchMembers(r.Context(), socket); err != nil {
				refuse(w, err)
			} else {
				fmt.Fprint(w, text)
			}
		})
		// An event costs k8s-dqlite two queries, which the nodes cannot spare for each write.
		watched = nodePrefix
	}
	go keepWatching(etcd, watched)
	return mux, nil
}

// datastoreClient is set up as the real API server's (k8s.io/apiserver, storagebackend/factory/etcd3.go), with gRPC's
// own back-off. It fails if it finds no etcd within 20 s. For k8s-dqlite's socket it does not wait.
func datastoreClient(flags datastoreFlags) (*clientv3.Client, error) {
	config := clientv3.Config{
		Endpoints:            strings.Split(flags.servers, ","),
		DialTimeout:          20 * time.Second,
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
		Logger:               zap.NewNop(),
	}
	if !strings.HasPrefix(flags.servers, "unix://") {
		secure, err := transport.TLSInfo{CertFile: flags.cert, KeyFile: flags.key, TrustedCAFile: flags.ca}.ClientConfig()
		if err != nil {
			return nil, err
		}
		config.TLS, config.DialOptions = secure, []grpc.DialOption{grpc.WithBlock()}
	}
	return clientv3.New(config)
}

// keepWatching holds a watch as the real caches do. gRPC sends keepalives only on a connection with a stream.
func keepWatching(etcd *clientv3.Client, prefix string) {
	ctx := clientv3.WithRequireLeader(context.Background())
	for {
		for answer := range etcd.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithProgressNotify()) {
			if err := answer.Err(); err != nil {
				log.Printf("watch: %v", err)
			}
		}
		time.Sleep(time.Second)
	}
}

// etcdKeys are keys behind etcd's API; a row's id is its revision. Nothing is compacted.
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

func (k etcdKeys) watch(ctx context.Context, prefix string, after int64, emit func(int64)) error {
	for answer := range k.etcd.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(after+1)) {
		if err := answer.Err(); err != nil {
			return err
		}
		for _, event := range answer.Events {
			emit(event.Kv.ModRevision)
		}
	}
	return ctx.Err()
}

// putExpiring writes a key with a lease of ?seconds=, as the real API server does with an Event.
func (k etcdKeys) putExpiring(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestLimit)
	defer cancel()
	seconds, _ := strconv.ParseInt(r.URL.Query().Get("seconds"), 10, 64)
	lease, err := k.etcd.Grant(ctx, seconds)
	if err == nil {
		_, err = k.etcd.Put(ctx, kvPrefix+r.PathValue("key"), "expiring", clientv3.WithLease(lease.ID))
	}
	if err != nil {
		refuse(w, err)
	}
}
