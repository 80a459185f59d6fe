//go:build etcd

package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// etcdVersion is the oldest of 3.5 that the API server asks for the progress of watches.
const etcdVersion = "3.5.13"

// etcdAPI is the part of etcd's API that kube-apiserver needs, over the store.
type etcdAPI struct {
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedMaintenanceServer
	store *store
}

func header(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }

func keyValue(r record) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key: []byte(r.name), Value: r.value, ModRevision: r.id, CreateRevision: cmp.Or(r.created, r.id), Version: r.version,
	}
}

// checkRange refuses what the original refuses, in its words (k8s-dqlite, pkg/limited/server.go).
func checkRange(r *pb.RangeRequest) error {
	for name, asked := range map[string]bool{
		"sortOrder": r.SortOrder != 0, "sortTarget": r.SortTarget != 0,
		"serializable": r.Serializable, "keysOnly": r.KeysOnly,
		"minModRevision": r.MinModRevision != 0, "maxModRevision": r.MaxModRevision != 0,
		"minCreateRevision": r.MinCreateRevision != 0, "maxCreateRevision": r.MaxCreateRevision != 0,
	} {
		if asked {
			return fmt.Errorf("%s is unsupported", name)
		}
	}
	if len(r.Key) == 0 {
		return errors.New("no key is given")
	}
	return nil
}

// Range reads from the leader.
func (a *etcdAPI) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if err := checkRange(r); err != nil {
		return nil, err
	}
	limit := cmp.Or(r.Limit, noLimit)
	if r.CountOnly {
		limit = 0
	}
	page, err := a.store.read(ctx, spanOf(string(r.Key), string(r.RangeEnd)), max(r.Revision, 0), limit)
	if err != nil {
		return nil, err
	}
	if r.Revision > page.revision {
		return nil, rpctypes.ErrGRPCFutureRev
	}
	answer := &pb.RangeResponse{Header: header(page.revision), Count: page.count, More: limit > 0 && page.count > limit}
	for _, one := range page.records {
		answer.Kvs = append(answer.Kvs, keyValue(one))
	}
	return answer, nil
}

var errTransaction = errors.New("this transaction is unsupported")

// changeOf understands the API server's transactions: one key is written or deleted, perhaps only if it has a certain
// revision or version, and perhaps read otherwise.
func changeOf(r *pb.TxnRequest) (c change, err error) {
	if len(r.Compare) > 1 || len(r.Success) != 1 || len(r.Failure) > 1 {
		return c, errTransaction
	}
	var key []byte
	if put := r.Success[0].GetRequestPut(); put != nil {
		key, c.value = put.Key, put.Value
	} else if remove := r.Success[0].GetRequestDeleteRange(); remove != nil && len(remove.RangeEnd) == 0 {
		key, c.deletes = remove.Key, true
	}
	if len(key) == 0 || bytes.ContainsAny(key, "\x00\x01") || (len(r.Failure) == 1 && r.Failure[0].GetRequestRange() == nil) {
		return c, errTransaction
	}
	c.name = string(key)
	for _, condition := range r.Compare {
		if condition.Result != pb.Compare_EQUAL || !bytes.Equal(condition.Key, key) || len(condition.RangeEnd) > 0 {
			return c, errTransaction
		}
		switch target := condition.TargetUnion.(type) {
		case *pb.Compare_ModRevision:
			c.ifID = &target.ModRevision
		case *pb.Compare_Version:
			c.ifVersion = &target.Version
		default:
			return c, errTransaction
		}
	}
	return c, nil
}

// Txn answers with success only once the change is committed.
func (a *etcdAPI) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	c, err := changeOf(r)
	if err != nil {
		return nil, err
	}
	id, err := a.store.write(ctx, c)
	if errors.Is(err, errChanged) {
		return a.otherwise(ctx, r.Failure)
	}
	if err != nil {
		return nil, err
	}
	done := &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{Header: header(id)}}}
	if c.deletes {
		done.Response = &pb.ResponseOp_ResponseDeleteRange{
			ResponseDeleteRange: &pb.DeleteRangeResponse{Header: header(id), Deleted: 1},
		}
	}
	return &pb.TxnResponse{Header: header(id), Succeeded: true, Responses: []*pb.ResponseOp{done}}, nil
}

// otherwise answers a transaction whose condition did not hold.
func (a *etcdAPI) otherwise(ctx context.Context, reads []*pb.RequestOp) (*pb.TxnResponse, error) {
	if len(reads) == 0 {
		revision, err := a.store.newest(ctx)
		return &pb.TxnResponse{Header: header(revision)}, err
	}
	now, err := a.Range(ctx, reads[0].GetRequestRange())
	if err != nil {
		return nil, err
	}
	read := &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: now}}
	return &pb.TxnResponse{Header: now.Header, Responses: []*pb.ResponseOp{read}}, nil
}

// Compact removes nothing, like the original's.
func (*etcdAPI) Compact(_ context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	return &pb.CompactionResponse{Header: header(r.Revision)}, nil
}

// LeaseGrant writes nothing, and the lease never expires.
func (*etcdAPI) LeaseGrant(_ context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	return &pb.LeaseGrantResponse{Header: header(0), ID: r.TTL, TTL: r.TTL}, nil
}

// Status tells the version and the database's size.
func (a *etcdAPI) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	size, err := a.store.size(ctx)
	return &pb.StatusResponse{Header: header(0), Version: etcdVersion, DbSize: size, DbSizeInUse: size}, err
}
