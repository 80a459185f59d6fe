package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

const localAPI = "http://127.0.0.1:" + apiServerPort

// fetchAPI reads from the API server on this node.
func fetchAPI(ctx context.Context, path string) (string, error) {
	return callAPI(ctx, http.DefaultClient, http.MethodGet, localAPI+path, "")
}

// putAPI writes through the API server on this node.
func putAPI(ctx context.Context, path, value string) error {
	_, err := callAPI(ctx, http.DefaultClient, http.MethodPut, localAPI+path, value)
	return err
}

// fetchMembers asks the k8s-dqlite on this socket for its cluster, as JSON.
func fetchMembers(ctx context.Context, socket string) (string, error) {
	return callAPI(ctx, socketClient(socket), http.MethodGet, "http://k8s-dqlite/cluster", "")
}

func socketClient(socket string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func callAPI(ctx context.Context, client *http.Client, method, url, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	path := request.URL.Path
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", method, path, err)
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s: %s", method, path, response.Status, strings.TrimSpace(string(text)))
	}
	return string(text), nil
}
