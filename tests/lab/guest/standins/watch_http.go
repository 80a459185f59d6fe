package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// watcher calls emit for each change below prefix that comes after a revision, until it fails or ctx ends.
type watcher interface {
	watch(ctx context.Context, prefix string, after int64, emit func(revision int64)) error
}

// serveWatch answers GET /watch/PREFIX?after=REVISION with a line for each change: its revision. An empty line each
// second tells a silent watch from a dead node.
func serveWatch(keys watcher) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		after, err := strconv.ParseInt(r.URL.Query().Get("after"), 10, 64)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx, revisions := r.Context(), make(chan int64)
		go func() {
			defer close(revisions)
			_ = keys.watch(ctx, kvPrefix+r.PathValue("prefix"), after, func(revision int64) {
				select {
				case revisions <- revision:
				case <-ctx.Done():
				}
			})
		}()
		for {
			select {
			case revision, open := <-revisions:
				if !open {
					return
				}
				fmt.Fprintln(w, revision)
			case <-time.After(time.Second):
				fmt.Fprintln(w)
			}
			if http.NewResponseController(w).Flush() != nil {
				return
			}
		}
	}
}
