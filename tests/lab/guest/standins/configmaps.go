//go:build etcd

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"
)

const configMapsPath = "/api/v1/namespaces/default/configmaps"

// runLabKV serves the stand-in's paths in front of the node's real API server. The key KEY is the ConfigMap kv.KEY.
// The API's own paths are passed on, so that the lab needs neither TLS nor kubectl, which takes seconds to start.
func runLabKV([]string) int {
	setupLog("lab-kv")
	api := &kubeClient{}
	proxy := &httputil.ReverseProxy{Transport: api, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(realAPI, "://")
		r.Out.Header.Set("Content-Type", contentType(r.In.Method))
	}}
	mux := front{&configMaps{api}}.routes()
	mux.HandleFunc("GET /watch/{prefix}", serveWatch(&configMaps{api}))
	mux.Handle("/api/", proxy)
	mux.Handle("/apis/", proxy)
	server := &http.Server{Addr: ":" + apiServerPort, Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	log.Print(server.ListenAndServe())
	return 1
}

// configMaps are keys in a real API server; a row's id is its resource version.
type configMaps struct{ api *kubeClient }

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

// call turns the API server's refusals into the errors of a datastore.
func (c *configMaps) call(ctx context.Context, method, path string, body, into any) error {
	err := c.api.call(ctx, method, path, body, into)
	switch {
	case hasStatus(err, http.StatusConflict):
		return errChanged
	case hasStatus(err, http.StatusNotFound):
		return fmt.Errorf("%w: %v", errNoKey, err)
	}
	return err
}

// send creates (POST) or replaces (PUT) a ConfigMap. A version other than 0 is the one that it must have now.
func (c *configMaps) send(ctx context.Context, method, name, value string, version int64) (int64, error) {
	var object configMap
	object.Metadata.Name, object.Metadata.Version, object.Data.Value = objectName(name), version, value
	path := configMapsPath
	if method == http.MethodPut {
		path += "/" + object.Metadata.Name
	}
	err := c.call(ctx, method, path, object, &object)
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

func (c *configMaps) watch(ctx context.Context, prefix string, after int64, emit func(int64)) error {
	body, err := c.api.open(ctx, http.MethodGet, fmt.Sprintf("%s?watch=1&resourceVersion=%d", configMapsPath, after), nil)
	if err != nil {
		return err
	}
	defer body.Close()
	for events := json.NewDecoder(body); ; {
		var event struct{ Object configMap }
		if err := events.Decode(&event); err != nil {
			return err
		}
		if strings.HasPrefix(event.Object.Metadata.Name, objectName(prefix)) {
			emit(event.Object.Metadata.Version)
		}
	}
}
