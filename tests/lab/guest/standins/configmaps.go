//go:build etcd

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const configMapsPath = "/api/v1/namespaces/default/configmaps"

// runLabKV serves the stand-in's paths in front of the node's real API server. The key KEY is the ConfigMap kv.KEY.
func runLabKV([]string) int {
	setupLog("lab-kv")
	server := &http.Server{
		Addr: ":" + apiServerPort, Handler: front{&configMaps{}}.routes(), ReadHeaderTimeout: 10 * time.Second,
	}
	log.Print(server.ListenAndServe())
	return 1
}

// configMaps are keys in a real API server; a row's id is its resource version.
type configMaps struct {
	mu     sync.Mutex
	client *http.Client
}

type configMap struct {
	Metadata struct {
		Name    string `json:"name"`
		Version int64  `json:"resourceVersion,string,omitempty"`
	} `json:"metadata"`
	Data struct {
		Value string `json:"value"`
	} `json:"data"`
}

func objectName(key string) string {
	return strings.ReplaceAll(strings.TrimPrefix(key, "/registry/"), "/", ".")
}

// connect makes the client at the first request that finds the certificates: a node has none before it is in a cluster.
func (c *configMaps) connect() (*http.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client == nil {
		files := transport.TLSInfo{
			CertFile: pkiDir + "/admin.crt", KeyFile: pkiDir + "/admin.key", TrustedCAFile: pkiDir + "/ca.crt",
		}
		secure, err := files.ClientConfig()
		if err != nil {
			return nil, err
		}
		c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: secure, ForceAttemptHTTP2: true}}
	}
	return c.client, nil
}

func (c *configMaps) call(ctx context.Context, method, path string, body []byte, into any) error {
	client, err := c.connect()
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, realAPI+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode == http.StatusConflict:
		return errChanged
	case response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%w: %s", errNoKey, text)
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s: %s", response.Status, text)
	case into == nil:
		return nil
	}
	return json.Unmarshal(text, into)
}

// send creates (POST) or replaces (PUT) a ConfigMap. A version other than 0 is the one that it must have now.
func (c *configMaps) send(ctx context.Context, method, name, value string, version int64) (int64, error) {
	var object configMap
	object.Metadata.Name, object.Metadata.Version, object.Data.Value = objectName(name), version, value
	body, err := json.Marshal(object)
	if err != nil {
		return 0, err
	}
	path := configMapsPath
	if method == http.MethodPut {
		path += "/" + object.Metadata.Name
	}
	err = c.call(ctx, method, path, body, &object)
	return object.Metadata.Version, err
}

func (c *configMaps) put(ctx context.Context, name string, value []byte) (int64, error) {
	version, err := c.send(ctx, http.MethodPost, name, string(value), 0)
	if errors.Is(err, errChanged) {
		return c.send(ctx, http.MethodPut, name, string(value), 0)
	}
	return version, err
}

func (c *configMaps) swap(ctx context.Context, name, value string, newest int64) (int64, error) {
	if newest == 0 {
		return c.send(ctx, http.MethodPost, name, value, 0)
	}
	return c.send(ctx, http.MethodPut, name, value, newest)
}

func (c *configMaps) find(ctx context.Context, name string) (found, error) {
	var object configMap
	err := c.call(ctx, http.MethodGet, configMapsPath+"/"+objectName(name), nil, &object)
	if errors.Is(err, errNoKey) {
		return found{}, nil
	}
	return found{id: object.Metadata.Version, value: []byte(object.Data.Value)}, err
}

func (c *configMaps) list(ctx context.Context, prefix string) ([]row, error) {
	var all struct{ Items []configMap }
	if err := c.call(ctx, http.MethodGet, configMapsPath, nil, &all); err != nil {
		return nil, err
	}
	var rows []row
	for _, object := range all.Items {
		if key, ours := strings.CutPrefix(object.Metadata.Name, objectName(prefix)); ours {
			rows = append(rows, row{prefix + key, []byte(object.Data.Value)})
		}
	}
	return rows, nil
}

func (c *configMaps) ping(ctx context.Context) error {
	return c.call(ctx, http.MethodGet, "/readyz", nil, nil)
}
