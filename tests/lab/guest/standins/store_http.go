package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	// requestLimit bounds one request to the datastore, so that a writer learns soon that it has to try again.
	requestLimit = 2500 * time.Millisecond
	// listLimit bounds the listing of everything.
	listLimit  = 20 * time.Second
	maxValue   = 1 << 20
	kvPrefix   = "/registry/kv/"
	nodePrefix = "/registry/minions/"
)

// handler is the plain HTTP on the datastore's socket, which the original does not have. An answer of success means
// committed, and everything else leaves the outcome open.
func (s *store) handler() http.Handler {
	mux := front{s}.routes()
	mux.HandleFunc("DELETE /watches", s.watches.stop)
	mux.HandleFunc("GET /cluster", s.cluster)
	return mux
}

// keys is what the lab's paths need of a datastore. The methods of store say what each does.
type keys interface {
	put(ctx context.Context, name string, value []byte) (int64, error)
	swap(ctx context.Context, name, value string, newest int64) (int64, error)
	find(ctx context.Context, name string) (found, error)
	list(ctx context.Context, prefix string) ([]row, error)
	ping(ctx context.Context) error
}

// front serves the lab's paths, the same on every datastore.
type front struct{ keys }

func (s front) routes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.HandleFunc("GET /kv", s.listKeys)
	mux.HandleFunc("GET /kv/{$}", s.listKeys)
	mux.HandleFunc("GET /kv/{key...}", s.getKey(kvPrefix))
	mux.HandleFunc("PUT /kv/{key...}", s.putKey(kvPrefix))
	mux.HandleFunc("PUT /nodes/{key...}", s.putKey(nodePrefix))
	mux.HandleFunc("GET /nodes", s.listNodes)
	return mux
}

func (s front) readyz(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestLimit)
	defer cancel()
	if err := s.ping(ctx); err != nil {
		refuse(w, err)
		return
	}
	fmt.Fprint(w, "ok")
}

func (s front) putKey(prefix string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
		if err != nil {
			http.Error(w, fmt.Sprintf("read the value: %v", err), http.StatusBadRequest)
			return
		}
		key := r.PathValue("key")
		if key == "" || strings.ContainsAny(key, "\t\n") || strings.ContainsAny(string(value), "\t\n") {
			http.Error(w, "a key is not empty, and neither key nor value holds a tab or a newline", http.StatusBadRequest)
			return
		}
		limit := requestLimit
		if r.URL.Query().Has("patient") {
			limit = time.Minute
		}
		ctx, cancel := context.WithTimeout(r.Context(), limit)
		defer cancel()
		var id int64
		if after := r.URL.Query().Get("after"); after == "" {
			id, err = s.put(ctx, prefix+key, value)
		} else if newest, wrong := strconv.ParseInt(after, 10, 64); wrong != nil {
			http.Error(w, wrong.Error(), http.StatusBadRequest)
			return
		} else {
			id, err = s.swap(ctx, prefix+key, string(value), newest)
		}
		if errors.Is(err, errChanged) {
			http.Error(w, err.Error(), http.StatusPreconditionFailed)
			return
		}
		if err != nil {
			refuse(w, err)
			return
		}
		fmt.Fprintf(w, "%d\n", id)
	}
}

// getKey writes a key's value; with ?revision that of its newest row, a tab, and the value, if any.
func (s front) getKey(prefix string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestLimit)
		defer cancel()
		answer, err := s.find(ctx, prefix+r.PathValue("key"))
		switch {
		case err != nil:
			refuse(w, err)
		case r.URL.Query().Has("revision"):
			fmt.Fprintf(w, "%d\t%s", answer.id, answer.value)
		case answer.id == 0:
			http.Error(w, errNoKey.Error(), http.StatusNotFound)
		default:
			w.Write(answer.value)
		}
	}
}

func (s front) listKeys(w http.ResponseWriter, r *http.Request)  { s.listRows(w, r, kvPrefix) }
func (s front) listNodes(w http.ResponseWriter, r *http.Request) { s.listRows(w, r, nodePrefix) }

// listRows writes one line per key: key, tab, value.
func (s front) listRows(w http.ResponseWriter, r *http.Request, prefix string) {
	ctx, cancel := context.WithTimeout(r.Context(), listLimit)
	defer cancel()
	rows, err := s.list(ctx, prefix)
	if err != nil {
		refuse(w, err)
		return
	}
	var text strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&text, "%s\t%s\n", strings.TrimPrefix(row.name, prefix), row.value)
	}
	io.WriteString(w, text.String())
}

type clusterView struct {
	Leader  string       `json:"leader"`
	Here    string       `json:"here"`
	Members []memberView `json:"members"`
}

type memberView struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Role    string `json:"role"`
}

// cluster tells the leader's own view of the members. IDs are strings of digits: JSON numbers would lose bits.
func (s *store) cluster(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), connectLimit)
	defer cancel()
	view, err := viewCluster(ctx, s.node)
	if err != nil {
		refuse(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(view)
}

// refuse answers that the outcome is unknown (504) or that the datastore cannot serve (503).
func refuse(w http.ResponseWriter, err error) {
	code := http.StatusServiceUnavailable
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		code = http.StatusGatewayTimeout
	}
	http.Error(w, err.Error(), code)
}
