//go:build k8sd

package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/canonical/go-dqlite/v2/client"
	"github.com/canonical/lxd/lxd/response"
	"github.com/canonical/microcluster/v2/cluster"
	"github.com/canonical/microcluster/v2/rest"
	"github.com/canonical/microcluster/v2/rest/access"
	"github.com/canonical/microcluster/v2/state"
)

// removeEndpoint is what `k8s remove-node` asks, on any node.
var removeEndpoint = rest.Endpoint{
	Path: "k8sd/cluster/remove",
	Post: rest.EndpointAction{AccessHandler: access.AllowAuthenticated, Handler: postRemove},
}

// postRemove takes a node out of Kubernetes, of the datastore, and of k8sd's own cluster, in this order. By force it goes
// on over whatever fails.
func postRemove(s state.State, r *http.Request) response.Response {
	var asked removeRequest
	if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
		return response.BadRequest(err)
	}
	for _, from := range []struct {
		name   string
		remove func(context.Context, state.State, removeRequest) error
	}{
		{"Kubernetes", func(ctx context.Context, _ state.State, asked removeRequest) error {
			if hasWorkloads() {
				return runCommand(ctx, "/snap/bin/k8s", "kubectl", "delete", "node", "--ignore-not-found", asked.Name)
			}
			// Nothing is ever deleted from the lab's table.
			return putAPI(ctx, "/nodes/"+asked.Name, "Removed")
		}},
		{"datastore", removeFromDatastore},
		{"microcluster", func(ctx context.Context, s state.State, asked removeRequest) error {
			leader, err := s.Leader()
			if err != nil {
				return err
			}
			return leader.DeleteClusterMember(ctx, asked.Name, asked.Force)
		}},
	} {
		err := from.remove(r.Context(), s, asked)
		if err != nil && !asked.Force {
			return response.InternalError(fmt.Errorf("failed to remove node from %s: %w", from.name, err))
		}
		if err != nil {
			log.Printf("Failed to remove node from %s, but continuing due to force=true: %v", from.name, err)
		}
	}
	return response.SyncResponse(true, struct{}{})
}

// removeFromDatastore has the datastore forget the node. etcd knows it by its name, k8s-dqlite by its address alone.
func removeFromDatastore(ctx context.Context, s state.State, asked removeRequest) error {
	if onEtcd {
		return removeFromEtcd(ctx, s, asked.Name)
	}
	var address string
	err := s.Database().Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error {
		member, err := cluster.GetCoreClusterMember(ctx, tx, asked.Name)
		if err == nil {
			address = member.Address
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("failed to resolve node address from microcluster database: %w", err)
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	_, dial, err := clusterTLS(k8sDqliteStateDir)
	if err != nil {
		return err
	}
	known, err := client.NewYamlNodeStore(filepath.Join(k8sDqliteStateDir, "cluster.yaml"))
	if err != nil {
		return err
	}
	leader, err := client.FindLeader(ctx, known, client.WithDialFunc(client.DialFuncWithTLS(client.DefaultDialFunc, dial)))
	if err != nil {
		return err
	}
	defer leader.Close()
	members, err := leader.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, member := range members {
		if member.Address == net.JoinHostPort(host, k8sDqlitePort) {
			return leader.Remove(ctx, member.ID)
		}
	}
	return errors.New("the cluster does not have a node with address " + address)
}

// onPreRemove is run on a node that is taken out: it leaves k8sd alone, whose own state microcluster removes after it.
func onPreRemove(ctx context.Context, _ state.State, _ bool) error {
	stop := []string{"stop", "--no-wait"}
	for _, service := range allServices {
		if service != "k8sd" {
			stop = append(stop, snapName+"."+service)
		}
	}
	if err := runCommand(ctx, "snap", stop...); err != nil {
		log.Printf("failed to stop k8s services: %v", err)
	}
	if hasWorkloads() {
		if err := runCommand(ctx, "/usr/lib/two-node-ha-lab/remove-containers"); err != nil {
			log.Printf("failed to clean up containers: %v", err)
		}
	}
	for _, dir := range []string{k8sDqliteStateDir, etcdDir, snapArgs, containerdState, containerdConfigDir(), containerdRootDir()} {
		if err := os.RemoveAll(dir); err != nil {
			log.Printf("failed to clean up %s: %v", dir, err)
		}
	}
	return nil
}
