//go:build !k8sd && !etcd

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/canonical/go-dqlite/v2/client"
)

var tokenFile = revisionData + "/credentials/cluster-tokens.txt"

// welcome is what the cluster-agent tells a node that joins.
type welcome struct {
	Key     clusterKey
	PKI     sharedPKI
	Voters  []string
	Address string
}

func addNode(args []string) error {
	token := rand.Text()
	address, err := ownAddress()
	if err := errors.Join(err, note(tokenFile, noted(tokenFile, "")+"\n"+token)); err != nil {
		return err
	}
	if slices.Contains(args, "token-check") {
		fmt.Println(token + "/lab")
	} else {
		fmt.Printf("From the node you wish to join to this cluster, run the following:\nmicrok8s join %s/%s/lab\n",
			net.JoinHostPort(address, clusterAgentPort), token)
	}
	return nil
}

// runClusterAgent lets nodes in. Unlike the original it speaks plain HTTP.
func runClusterAgent([]string) int {
	setupLog("cluster-agent")
	http.HandleFunc("POST /{token}/{check}", func(w http.ResponseWriter, r *http.Request) {
		answer, err := admit(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
	log.Print(http.ListenAndServe(":"+clusterAgentPort, nil))
	return 1
}

func admit(r *http.Request) (answer welcome, err error) {
	// A token stays valid until it is used.
	tokens := strings.Fields(noted(tokenFile, ""))
	at := slices.Index(tokens, r.PathValue("token"))
	if at < 0 || note(tokenFile, strings.Join(slices.Delete(tokens, at, at+1), "\n")) != nil {
		return answer, errors.New("invalid token")
	}
	answer.Address, _, _ = net.SplitHostPort(r.RemoteAddr)
	own, _, _ := net.SplitHostPort(r.Host)
	var members []client.NodeInfo
	if err := readYaml(k8sDqliteStateDir+"/cluster.yaml", &members); err != nil {
		return answer, err
	}
	for _, member := range members {
		switch host, _, _ := net.SplitHostPort(member.Address); {
		case host == answer.Address:
			return answer, fmt.Errorf("the joining node (%s) is already known to dqlite", host)
		case host == "127.0.0.1":
			member.Address = net.JoinHostPort(own, k8sDqlitePort)
			err = errors.Join(writeYaml(k8sDqliteStateDir+"/update.yaml", updateConfig{member.Address}, 0o660),
				snapctl("restart", "microk8s.daemon-k8s-dqlite"))
			if err == nil {
				err = waitForMember(member.Address)
			}
			if err != nil {
				return answer, err
			}
		}
		if member.Role == client.Voter {
			answer.Voters = append(answer.Voters, member.Address)
		}
	}
	if hasRealAPIServer() {
		if err := readYaml(sharedPKIFile, &answer.PKI); err != nil {
			return answer, err
		}
	}
	answer.Key, err = readClusterKey(k8sDqliteStateDir)
	return answer, err
}

// join follows the original step by step, since each step meets the agent and the link.
func join(invitation string) error {
	text, err := callAPI(context.Background(), http.DefaultClient, http.MethodPost, "http://"+invitation, "")
	if err != nil {
		return fmt.Errorf("Connection failed. %w", err)
	}
	var answer welcome
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		return err
	}
	if err := errors.Join(writeControlPlane(answer.PKI), stopControlPlane()); err != nil {
		return err
	}
	if hasRealAPIServer() {
		// They have read the certificates of this node's own cluster.
		if err := runCommand(context.Background(), "systemctl", "restart", "lab-kv.*", "lab-pods.*"); err != nil {
			return err
		}
	}
	backup := k8sDqliteStateDir + ".backup"
	removeTree(backup)
	if installed(backup) {
		backup += "/backend"
	}
	address := net.JoinHostPort(answer.Address, k8sDqlitePort)
	if err := os.Rename(k8sDqliteStateDir, backup); err != nil {
		return err
	}
	if err := makeBackend(answer.Key, initConfig{Address: address, Cluster: answer.Voters}); err != nil {
		return err
	}
	if err := snapctl("start", "microk8s.daemon-k8s-dqlite"); err != nil {
		return err
	}
	// The original goes on after its time, and says that it has succeeded.
	_ = waitForMember(address)
	if err := snapctl("start", "microk8s.daemon-kubelite"); err != nil {
		return err
	}
	fmt.Println("Successfully joined the cluster.")
	return nil
}

func stopControlPlane() error {
	err := errors.Join(snapctl("stop", "microk8s.daemon-kubelite"),
		snapctl("stop", "microk8s.daemon-k8s-dqlite"))
	time.Sleep(10 * time.Second)
	return err
}

// removeTree is Python's shutil.rmtree without errors: it leaves a link alone.
func removeTree(path string) {
	if _, err := os.Readlink(path); err != nil {
		_ = os.RemoveAll(path)
	}
}

// withLeader does what dqlite's shell does, with the files of the state directory.
func withLeader(do func(context.Context, *client.Client, []client.NodeInfo) error) error {
	return ask(context.Background(), func(ctx context.Context) error {
		_, dial, err := clusterTLS(k8sDqliteStateDir)
		if err != nil {
			return err
		}
		store, err := client.NewYamlNodeStore(k8sDqliteStateDir + "/cluster.yaml")
		if err != nil {
			return err
		}
		leader, err := client.FindLeader(ctx, store, client.WithDialFunc(client.DialFuncWithTLS(client.DefaultDialFunc, dial)))
		if err != nil {
			return err
		}
		defer leader.Close()
		members, err := leader.Cluster(ctx)
		if err != nil {
			return err
		}
		return do(ctx, leader, members)
	})
}

func withHost(members []client.NodeInfo, host string) int {
	return slices.IndexFunc(members, func(one client.NodeInfo) bool { return strings.HasPrefix(one.Address, host) })
}

func waitForMember(address string) (err error) {
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(time.Second) {
		err = withLeader(func(_ context.Context, _ *client.Client, members []client.NodeInfo) error {
			if withHost(members, address) < 0 {
				return fmt.Errorf("%s is no member", address)
			}
			return nil
		})
		if err == nil {
			break
		}
	}
	return err
}

// removeMember returns whether there was one.
func removeMember(host string, allowed bool) (found bool, err error) {
	err = withLeader(func(ctx context.Context, leader *client.Client, members []client.NodeInfo) error {
		at := withHost(members, host+":")
		if found = at >= 0; !found {
			return nil
		}
		if !allowed {
			return fmt.Errorf("Removal failed. Node %s is registered with dqlite", host)
		}
		return leader.Remove(ctx, members[at].ID)
	})
	return found, err
}

// removeNode takes a name or an address. Without workloads there are no Nodes, and a member of dqlite counts as one.
func removeNode(args []string) error {
	names, options := splitOptions(args)
	if len(names) != 1 {
		return errors.New("usage: microk8s remove-node NODE [--force]")
	}
	addresses, err := net.LookupHost(names[0])
	if err != nil {
		return err
	}
	found, err := removeMember(addresses[0], slices.Contains(options, "--force"))
	if err != nil && !found {
		// The original says this after any failed call.
		fmt.Printf("Node %s does not exist in Kubernetes.\n", names[0])
	}
	if err != nil {
		return err
	}
	if hosts, _ := net.LookupAddr(addresses[0]); hasWorkloads() && len(hosts) > 0 {
		found = ask(context.Background(), func(ctx context.Context) error {
			return new(kubeClient).call(ctx, http.MethodDelete, "/api/v1/nodes/"+strings.TrimSuffix(hosts[0], "."), nil, nil)
		}) == nil
	}
	if !found {
		return fmt.Errorf("Node %s does not exist in Kubernetes.", names[0])
	}
	return nil
}

func leave() error {
	own, err := ownAddress()
	if err != nil {
		return err
	}
	err = withLeader(func(_ context.Context, _ *client.Client, members []client.NodeInfo) error {
		if at := withHost(members, own+":"); at >= 0 && members[at].Role == client.Voter && len(members) > 1 {
			return errors.New("This node currently holds the only copy of the Kubernetes database so it cannot leave the cluster.")
		}
		return nil
	})
	if err == nil {
		err = stopControlPlane()
	}
	if err == nil {
		_, err = removeMember(own, true)
	}
	if err != nil {
		return err
	}
	removeTree(k8sDqliteStateDir)
	if err := beginAlone(); err != nil {
		return err
	}
	return snapctl("start", "microk8s")
}
