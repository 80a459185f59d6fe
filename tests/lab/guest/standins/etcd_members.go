//go:build etcd

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const labEtcdUsage = `usage: lab-etcd status ENDPOINTS
       lab-etcd join ENDPOINTS NAME ADDRESS
       lab-etcd remove ENDPOINTS NAME`

// runLabEtcd does to etcd's members what k8sd does. The caller sets the time limit.
func runLabEtcd(args []string) int {
	if err := manageMembers(context.Background(), args); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func manageMembers(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errors.New(labEtcdUsage)
	}
	files := transport.TLSInfo{
		CertFile: etcdPKIDir + "/server.crt", KeyFile: etcdPKIDir + "/server.key", TrustedCAFile: etcdPKIDir + "/ca.crt",
	}
	secure, err := files.ClientConfig()
	if err != nil {
		return err
	}
	etcd, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(args[1], ","), TLS: secure, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer etcd.Close()
	switch verb, rest := args[0], args[2:]; {
	case verb == "status" && len(rest) == 0:
		return printMembers(ctx, etcd)
	case verb == "join" && len(rest) == 2:
		return joinMember(ctx, etcd, rest[0], rest[1])
	case verb == "remove" && len(rest) == 1:
		return removeMember(ctx, etcd, rest[0])
	}
	return errors.New(labEtcdUsage)
}

// joinMember adds this node as a learner, with one try, starts it and promotes it. What fails after the adding is undone.
func joinMember(ctx context.Context, etcd *clientv3.Client, name, address string) error {
	added, err := etcd.MemberAddAsLearner(ctx, []string{httpsURL(address, etcdPeerPort)})
	if err != nil {
		return fmt.Errorf("failed to add learner member %s to etcd cluster: %w", name, err)
	}
	var others []string
	for _, member := range added.Members {
		if member.Name != "" && member.Name != name && len(member.PeerURLs) > 0 {
			others = append(others, member.Name+"="+member.PeerURLs[0])
		}
	}
	if err = startLearner(ctx, etcd, added.Member.ID, etcdArgs(name, address, others)); err == nil {
		return nil
	}
	stopped := runCommand(ctx, "snap", "stop", "--disable", "k8s.etcd")
	_, removed := etcd.MemberRemove(ctx, added.Member.ID)
	return errors.Join(err, stopped, removed, os.RemoveAll(etcdDir))
}

func startLearner(ctx context.Context, etcd *clientv3.Client, id uint64, args map[string]string) (err error) {
	if err := writeServiceArgs("etcd", args); err != nil {
		return err
	}
	if err := runCommand(ctx, "snap", "start", "--enable", "k8s.etcd"); err != nil {
		return fmt.Errorf("failed to start etcd learner: %w", err)
	}
	for range 30 {
		if _, err = etcd.MemberPromote(ctx, id); err == nil {
			return nil
		}
		time.Sleep(2 * time.Second)
	}
	return fmt.Errorf("failed to promote etcd learner after retries: %w", err)
}

// removeMember fails if no member has the name, as the original does.
func removeMember(ctx context.Context, etcd *clientv3.Client, name string) error {
	list, err := etcd.MemberList(ctx)
	if err != nil {
		return fmt.Errorf("failed to list etcd members: %w", err)
	}
	for _, member := range list.Members {
		if member.Name == name {
			_, err := etcd.MemberRemove(ctx, member.ID)
			return err
		}
	}
	return fmt.Errorf("no etcd member found with name: %s", name)
}

func printMembers(ctx context.Context, etcd *clientv3.Client) error {
	// Serializable, so that a member without a quorum answers, too.
	list, err := etcd.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return err
	}
	status, err := etcd.Status(ctx, etcd.Endpoints()[0])
	if err != nil {
		return err
	}
	var leader string
	var members []map[string]any
	for _, member := range list.Members {
		if member.ID == status.Leader {
			leader = member.Name
		}
		members = append(members, map[string]any{
			"id": fmt.Sprintf("%x", member.ID), "name": member.Name, "learner": member.IsLearner,
			"peer-urls": member.PeerURLs, "client-urls": member.ClientURLs,
		})
	}
	if printJSON(map[string]any{"leader": leader, "members": members, "version": status.Version}) != 0 {
		return errors.New("nothing printed")
	}
	return nil
}
