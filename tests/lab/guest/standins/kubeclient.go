package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
)

// kubeClient sends requests to the real API server of this node, as the cluster's administrator.
type kubeClient struct {
	mu        sync.Mutex
	transport *http.Transport
}

// jsonObject is any JSON object.
type jsonObject = map[string]any

// statusError is a refusal of the API server.
type statusError struct {
	code int
	text string
}

func (e statusError) Error() string { return fmt.Sprintf("%d: %s", e.code, e.text) }

// hasStatus tells whether the API server has refused a request with this code.
func hasStatus(err error, code int) bool {
	refusal, ok := err.(statusError)
	return ok && refusal.code == code
}

// RoundTrip reads the certificates at the first request that finds them: a node has none before it is in a cluster.
func (c *kubeClient) RoundTrip(request *http.Request) (*http.Response, error) {
	transport, err := c.connect()
	if err != nil {
		return nil, err
	}
	return transport.RoundTrip(request)
}

func (c *kubeClient) connect() (*http.Transport, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transport != nil {
		return c.transport, nil
	}
	admin, err := tls.LoadX509KeyPair(pkiDir+"/admin.crt", pkiDir+"/admin.key")
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(pkiDir + "/ca.crt")
	if err != nil {
		return nil, err
	}
	secure := &tls.Config{Certificates: []tls.Certificate{admin}, RootCAs: x509.NewCertPool()}
	secure.RootCAs.AppendCertsFromPEM(authority)
	c.transport = &http.Transport{TLSClientConfig: secure, ForceAttemptHTTP2: true}
	return c.transport, nil
}

// contentType is that of a request's body: each PATCH of the lab is a strategic merge patch.
func contentType(method string) string {
	if method == http.MethodPatch {
		return "application/strategic-merge-patch+json"
	}
	return "application/json"
}

// open sends a request with an optional body in JSON, and returns the body of a successful answer.
func (c *kubeClient) open(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	var sent []byte
	if body != nil {
		var err error
		if sent, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, realAPI+path, bytes.NewReader(sent))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", contentType(method))
	response, err := c.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return nil, statusError{response.StatusCode, string(text)}
}

// call sends a request, and decodes the answer unless into is nil.
func (c *kubeClient) call(ctx context.Context, method, path string, body, into any) error {
	answer, err := c.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer answer.Close()
	text, err := io.ReadAll(answer)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(text, into)
}
