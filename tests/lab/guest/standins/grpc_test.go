//go:build etcd

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/canonical/go-dqlite/v2/app"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect[T comparable](t *testing.T, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Errorf("got %v, wanted %v", got, wanted)
	}
}

// rig is the datastore on one real dqlite node, with a client on its socket.
type rig struct {
	etcdKeys
	ctx    context.Context
	store  *store
	socket string
	slow   atomic.Bool // makes the watches' next look take too long
}

func newRig(t *testing.T) *rig {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	// The name of t.TempDir is too long for a socket.
	dir := must(os.MkdirTemp("", "rig"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	free := must(net.Listen("tcp", "127.0.0.1:0"))
	free.Close()
	node := must(app.New(dir, app.WithAddress(free.Addr().String())))
	r := &rig{ctx: ctx, store: must(startStore(ctx, node)), socket: filepath.Join(dir, "socket")}
	r.store.watches = feedWatches(ctx, func(look context.Context, after int64) ([]record, error) {
		if r.slow.CompareAndSwap(true, false) {
			<-look.Done()
			return nil, look.Err()
		}
		return r.store.changes(ctx, after)
	}, 10*time.Millisecond, 10*time.Millisecond)
	server := newSocketServer(r.store)
	go server.serve(must(net.Listen("unix", r.socket)))
	r.etcd = must(datastoreClient(datastoreFlags{servers: "unix://" + r.socket}))
	t.Cleanup(func() {
		r.etcd.Close()
		server.close()
		r.store.close()
		node.Close()
	})
	return r
}

func (r *rig) remove(key string, revision int64) *clientv3.TxnResponse {
	same := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
	return must(r.etcd.Txn(r.ctx).If(same).Then(clientv3.OpDelete(key)).Else(clientv3.OpGet(key)).Commit())
}

func (r *rig) get(key string, options ...clientv3.OpOption) string {
	answer, err := r.etcd.Get(r.ctx, key, options...)
	if err != nil {
		return rpctypes.ErrorDesc(err)
	}
	text := fmt.Sprint(answer.Count, answer.More)
	for _, pair := range answer.Kvs {
		text += fmt.Sprintf(" %s=%s", pair.Key, pair.Value)
	}
	return text
}

func TestAKeyChangesOnlyIfItIsAsExpected(t *testing.T) {
	r := newRig(t)
	first := must(r.swap(r.ctx, "/a", "1", 0))
	_, err := r.swap(r.ctx, "/a", "2", 0)
	expect(t, err, errChanged)
	second := must(r.swap(r.ctx, "/a", "", first))
	expect(t, r.get("/a"), "1 false /a=")
	now := r.remove("/a", first).Responses[0].GetResponseRange().Kvs[0]
	expect(t, [3]int64{now.CreateRevision, now.ModRevision, now.Version}, [3]int64{first, second, 2})
	expect(t, r.remove("/a", second).Succeeded, true)
	expect(t, r.get("/a"), "0 false")
	for _, wanted := range []error{nil, errChanged} {
		_, err = r.putIf(r.ctx, "/a", "3", clientv3.Compare(clientv3.Version("/a"), "=", 0))
		expect(t, err, wanted)
	}
	_, err = r.putIf(r.ctx, "/a", "4", clientv3.Compare(clientv3.Value("/a"), "=", "3"))
	expect(t, rpctypes.ErrorDesc(err), errTransaction.Error())
}

func TestOfTwoNodesThatCreateAKeyOneWinsAndNoneIsLockedOut(t *testing.T) {
	r := newRig(t)
	other := must(startStore(r.ctx, r.store.node))
	defer other.close()
	other.watches = r.store.watches
	var writers sync.WaitGroup
	for _, s := range []*store{r.store, other} {
		writers.Go(func() {
			for key := range 30 {
				if _, err := s.swap(r.ctx, fmt.Sprint(key), "x", 0); err != nil && !errors.Is(err, errChanged) {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	expect(t, must(other.newest(r.ctx)), 31)
}

func TestAListIsReadInPagesOfOneRevision(t *testing.T) {
	r := newRig(t)
	var last int64
	for _, key := range []string{"/q", "/p/c", "/p/a", "/p/b"} {
		last = must(r.put(r.ctx, key, []byte("old")))
	}
	expect(t, r.get("/p/", clientv3.WithPrefix(), clientv3.WithLimit(1)), "3 true /p/a=old")
	r.remove("/p/b", last)
	must(r.put(r.ctx, "/p/c", []byte("new")))
	expect(t, r.get("/p/a\x00", clientv3.WithRange("/p0"), clientv3.WithRev(last)), "2 false /p/b=old /p/c=old")
	expect(t, r.get("/p/", clientv3.WithPrefix(), clientv3.WithLimit(2)), "2 false /p/a=old /p/c=new")
	expect(t, r.get("/p/", clientv3.WithPrefix(), clientv3.WithCountOnly()), "2 false")
	expect(t, r.get("/q", clientv3.WithRev(100)), rpctypes.ErrFutureRev.Error())
	expect(t, r.get("/q", clientv3.WithSerializable()), "serializable is unsupported")
}

func TestAWatchGetsEarlierAndLaterEventsOfItsKeysInOrder(t *testing.T) {
	r := newRig(t)
	first := must(r.put(r.ctx, "/p/a", []byte("1")))
	must(r.put(r.ctx, "/q", nil))
	answers := r.etcd.Watch(r.ctx, "/p/", clientv3.WithPrefix(), clientv3.WithRev(first), clientv3.WithPrevKV())
	r.remove("/p/a", must(r.put(r.ctx, "/p/a", []byte("2"))))
	last := must(r.put(r.ctx, "/p/a", []byte("3")))
	var seen []string
	for answer := range answers {
		for _, e := range answer.Events {
			text := fmt.Sprintf("%s %t %s", e.Type, e.IsCreate(), e.Kv.Value)
			if e.PrevKv != nil {
				text += "<" + string(e.PrevKv.Value)
			}
			seen = append(seen, text)
		}
		if answer.IsProgressNotify() && answer.Header.Revision == last {
			break
		}
		expect(t, r.etcd.RequestProgress(r.ctx), nil)
	}
	expect(t, r.ctx.Err(), nil)
	expect(t, strings.Join(seen, ", "), "PUT true 1, PUT false 2<1, DELETE false <2, PUT true 3")
}

func TestWatchesTellHowFarTheyAreUntilOneLookHasTakenTooLong(t *testing.T) {
	r := newRig(t)
	// progress asks on a new stream until it is told a revision, or so often.
	progress := func(times int) (revision int64) {
		stream := must(pb.NewWatchClient(r.etcd.ActiveConnection()).Watch(r.ctx))
		question := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
		for ; times > 0 && revision == 0; times-- {
			time.Sleep(time.Millisecond)
			expect(t, stream.Send(&pb.WatchRequest{RequestUnion: question}), nil)
			revision = must(stream.Recv()).Header.Revision
		}
		return revision
	}
	expect(t, progress(10000), 1)
	for r.slow.Store(true); r.slow.Load(); {
		time.Sleep(time.Millisecond)
	}
	expect(t, progress(100), 0)
	must(r.put(r.ctx, "/a", nil))
}

func TestTheSocketAlsoSpeaksPlainHTTP(t *testing.T) {
	r := newRig(t)
	expect(t, strings.Contains(must(fetchMembers(r.ctx, r.socket)), r.store.node.Address()), true)
}

func TestEachFillingAddsNewKeys(t *testing.T) {
	r := newRig(t)
	expect(t, must(fill(r.etcd, 2, 1e6))/1e6, 2)
	expect(t, must(fill(r.etcd, 1, 1e6))/1e6, 3)
	expect(t, r.get(fillPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly()), "3 false")
}

func TestTheAPIServerDialsAgainUnaskedAndWaitsOnAnAcceptedConnection(t *testing.T) {
	r := newRig(t)
	socket := r.socket + "2"
	listen := func() *net.UnixListener {
		listener := must(listenFront("unix://" + socket)).(*net.UnixListener)
		listener.SetUnlinkOnClose(false)
		return listener
	}
	old, next := newSocketServer(r.store), newSocketServer(r.store)
	defer next.close()
	go old.serve(listen())
	api := must(connectDatastore(datastoreFlags{servers: "unix://" + socket}))
	ready := func() int {
		answer := httptest.NewRecorder()
		api.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		return answer.Code
	}
	expect(t, ready(), http.StatusOK)

	holder := listen()
	holder.SetDeadline(time.Now().Add(10 * time.Second))
	old.close()
	held := must(holder.Accept())
	expect(t, ready(), http.StatusGatewayTimeout)
	// The new server gets no connection but that one.
	only := newBranch(holder)
	go next.serve(only)
	only.conns <- held
	expect(t, ready(), http.StatusOK)
}
