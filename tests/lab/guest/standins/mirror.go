//go:build k8sd || etcd

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"sync"
	"time"
)

// The pauses of client-go's reflector after a failure.
const (
	firstPause   = 800 * time.Millisecond
	longestPause = 30 * time.Second
	pauseForgets = 2 * time.Minute
)

// resource has the fields of a Pod, a Node, a ConfigMap, a VolumeAttachment or an EndpointSlice that are read.
type resource struct {
	Metadata struct {
		Name, Namespace, UID, ResourceVersion, DeletionTimestamp string
	}
	Data map[string]string
	Spec struct {
		NodeName string
	}
	Status struct {
		Attached   bool
		Conditions []struct{ Type, Status string }
	}
	Endpoints []struct {
		NodeName   string
		Conditions struct{ Ready bool }
	}
}

func (r resource) isReady() bool {
	for _, condition := range r.Status.Conditions {
		if condition.Type == "Ready" {
			return condition.Status == "True"
		}
	}
	return false
}

// mirror keeps a copy of a collection, by a list and a watch. While the API is away the copy stays as it was.
type mirror struct {
	mu    sync.Mutex
	byUID map[string]resource
}

// newMirror follows a path that ends with a query, and signals each change.
func newMirror(api *kubeClient, path string, changed chan<- struct{}) *mirror {
	m := &mirror{}
	go func() {
		pause := firstPause
		for {
			began := time.Now()
			log.Printf("follow %s: %v", path, m.follow(api, path, changed))
			if time.Since(began) > pauseForgets {
				pause = firstPause
			}
			time.Sleep(pause)
			pause = min(2*pause, longestPause)
		}
	}()
	return m
}

// all is nil until the first list has arrived.
func (m *mirror) all() map[string]resource {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.byUID)
}

func (m *mirror) follow(api *kubeClient, path string, changed chan<- struct{}) error {
	update := func(change func()) {
		m.mu.Lock()
		change()
		m.mu.Unlock()
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	var list struct {
		Metadata struct{ ResourceVersion string }
		Items    []resource
	}
	if err := api.call(context.Background(), http.MethodGet, path, nil, &list); err != nil {
		return err
	}
	update(func() {
		m.byUID = map[string]resource{}
		for _, item := range list.Items {
			m.byUID[item.Metadata.UID] = item
		}
	})
	watch := path + "&watch=true&resourceVersion=" + list.Metadata.ResourceVersion
	stream, err := api.open(context.Background(), http.MethodGet, watch, nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	return readEvents(stream, func(kind string, item resource) {
		update(func() {
			if kind == "DELETED" {
				delete(m.byUID, item.Metadata.UID)
			} else {
				m.byUID[item.Metadata.UID] = item
			}
		})
	})
}

// readEvents passes the events of a watch on, until it ends.
func readEvents(stream io.Reader, take func(kind string, item resource)) error {
	for decoder := json.NewDecoder(stream); ; {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		if event.Type == "ERROR" {
			return fmt.Errorf("the watch has ended: %s", event.Object)
		}
		var item resource
		if err := json.Unmarshal(event.Object, &item); err != nil {
			return err
		}
		take(event.Type, item)
	}
}
