//go:build k8sd

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/canonical/lxd/lxd/response"
	"github.com/canonical/microcluster/v2/rest"
	"github.com/canonical/microcluster/v2/state"
)

// joinEndpoint is what `k8s join-cluster` asks. Like the original it refuses a field that it does not know.
var joinEndpoint = rest.Endpoint{
	Path:              "k8sd/cluster/join",
	AllowedBeforeInit: true,
	Post: rest.EndpointAction{Handler: func(_ state.State, r *http.Request) response.Response {
		var asked joinRequest
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&asked); err != nil {
			return response.BadRequest(err)
		}
		if err := joinCluster(asked); err != nil {
			return response.InternalError(err)
		}
		return response.SyncResponse(true, struct{}{})
	}},
}

// joinCluster returns once the API server here is ready. How much the other members know by then is not waited for.
func joinCluster(asked joinRequest) error {
	address, _, err := net.SplitHostPort(asked.Address)
	if err != nil {
		return err
	}
	token, err := parseToken(asked.Token)
	if err != nil {
		return err
	}
	if token.Name != asked.Name {
		return fmt.Errorf("the token is for %q, not for %q", token.Name, asked.Name)
	}
	if asked.Config != "" {
		defer os.Remove(joinOptionsFile)
		if err := keepJoinOptions([]byte(asked.Config)); err != nil {
			return err
		}
	}
	if err := setUp(address, token, false); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), asked.Timeout)
	defer cancel()
	for {
		if _, err := fetchAPI(ctx, "/readyz"); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Second)
	}
}
