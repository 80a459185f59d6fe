//go:build k8sd

package main

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/canonical/microcluster/v2/cluster"
	"github.com/canonical/microcluster/v2/state"
)

// foundEtcd sets up the first member. Its arguments say `new` for ever.
func foundEtcd(_ context.Context, s state.State) error {
	if err := os.MkdirAll(etcdDir, 0o700); err != nil {
		return err
	}
	return writeServiceArgs("etcd", etcdArgs(s.Name(), s.Address().Hostname(), nil))
}

// joinEtcd makes this node a voting member.
func joinEtcd(ctx context.Context, s state.State) error {
	if err := os.MkdirAll(etcdDir, 0o700); err != nil {
		return err
	}
	endpoints, err := etcdEndpoints(ctx, s, s.Name())
	if err != nil {
		return err
	}
	return runCommand(ctx, labEtcd, "join", endpoints, s.Name(), s.Address().Hostname())
}

func removeFromEtcd(ctx context.Context, s state.State, name string) error {
	endpoints, err := etcdEndpoints(ctx, s, name)
	if err != nil {
		return err
	}
	return runCommand(ctx, labEtcd, "remove", endpoints, name)
}

// etcdEndpoints are where k8sd expects etcd: at the addresses of its own members, but for the one that comes or goes.
func etcdEndpoints(ctx context.Context, s state.State, except string) (string, error) {
	var members []cluster.CoreClusterMember
	err := s.Database().Transaction(ctx, func(ctx context.Context, tx *sql.Tx) (err error) {
		members, err = cluster.GetCoreClusterMembers(ctx, tx)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("read the table of members: %w", err)
	}
	var urls []string
	for _, member := range members {
		host, _, err := net.SplitHostPort(member.Address)
		if err != nil {
			return "", err
		}
		if member.Name != except {
			urls = append(urls, httpsURL(host, etcdClientPort))
		}
	}
	return strings.Join(urls, ","), nil
}
