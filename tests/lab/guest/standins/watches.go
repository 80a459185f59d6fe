package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// watchPause is how often the original looks for new rows where nobody tells of one.
	watchPause = time.Second
	// watchLimit is how long such a look may take.
	watchLimit = 20 * time.Second
)

// watches feeds every stream of watches. Like the original's (k8s-dqlite 1.8, pkg/backend/internal/backend/watcher.go),
// its loop ends for good where one look takes too long, and everything else goes on.
//
// The loop reads only names, and marks the watches that they concern. Each stream reads its own events.
type watches struct {
	end  context.CancelFunc
	look bell

	mu          sync.Mutex // also guards the subscribers' fields, and watch.behind
	subscribers map[*subscriber]bool
}

// subscriber is one stream.
type subscriber struct {
	wake     bell
	revision int64 // of the loop's last turn; 0 if there was none since the stream began
	watches  map[int64]*watch
}

type watch struct {
	id             int64
	names          span
	before, notify bool  // whether it wants previous values; its progress at an interval
	sent           int64 // the revision up to which it needs no events
	behind         bool  // there may be events after that
}

// bell wakes a goroutine, and never blocks the one that rings.
type bell chan struct{}

func (b bell) ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// changesAfter is store.changes.
type changesAfter func(context.Context, int64) ([]record, error)

// feedWatches starts the loop.
func feedWatches(ctx context.Context, changes changesAfter, pause, limit time.Duration) *watches {
	ctx, end := context.WithCancel(ctx)
	w := &watches{end: end, look: make(bell, 1), subscribers: map[*subscriber]bool{}}
	go w.feed(ctx, changes, pause, limit)
	return w
}

func (w *watches) feed(ctx context.Context, changes changesAfter, pause, limit time.Duration) {
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	var revision int64
	for {
		select {
		case <-ctx.Done():
			log.Print("the watches are told nothing any more")
			return
		case <-ticker.C:
		case <-w.look:
		}
		look, cancel := context.WithTimeout(ctx, limit)
		rows, err := changes(look, revision)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			log.Printf("the watches are told nothing any more: %v", err)
			return
		}
		if err != nil {
			continue
		}
		if len(rows) > 0 {
			revision = rows[len(rows)-1].id
		}
		w.tell(revision, rows)
	}
}

func (w *watches) tell(revision int64, rows []record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := range w.subscribers {
		s.revision = revision
		for _, one := range s.watches {
			if one.behind || slices.ContainsFunc(rows, func(r record) bool { return one.names.contains(r.name) }) {
				one.behind = true
				s.wake.ring()
			}
		}
	}
}

// written has the loop look at once if somebody watches this name.
func (w *watches) written(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := range w.subscribers {
		for _, one := range s.watches {
			if one.names.contains(name) {
				w.look.ring()
				return
			}
		}
	}
}

func (w *watches) locked(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// due returns a stream's revision, and those of its watches that may lack events up to it. Their marks are cleared.
func (w *watches) due(s *subscriber) (revision int64, behind []*watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, one := range s.watches {
		if one.behind && one.sent <= s.revision && s.revision > 0 {
			one.behind = false
			behind = append(behind, one)
		}
	}
	return s.revision, behind
}

// stop ends the loop, as a look that takes too long does.
func (w *watches) stop(http.ResponseWriter, *http.Request) { w.end() }
