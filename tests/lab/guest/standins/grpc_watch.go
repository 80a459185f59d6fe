//go:build etcd

package main

import (
	"context"
	"errors"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// notifyPause is how often a watch that has asked for it is told its progress.
const notifyPause = 5 * time.Second

// watchStream serves one stream. One goroutine does all of it, so that no progress overtakes an event.
type watchStream struct {
	subscriber
	store  *store
	out    pb.Watch_WatchServer
	nextID int64
}

// Watch implements pb.WatchServer.
func (a *etcdAPI) Watch(out pb.Watch_WatchServer) error {
	s := &watchStream{subscriber: subscriber{wake: make(bell, 1), watches: map[int64]*watch{}}, store: a.store, out: out}
	feed := a.store.watches
	feed.locked(func() { feed.subscribers[&s.subscriber] = true })
	defer feed.locked(func() { delete(feed.subscribers, &s.subscriber) })

	requests, ended := make(chan *pb.WatchRequest), make(chan error, 1)
	go func() { ended <- s.receive(requests) }()
	ticker := time.NewTicker(notifyPause)
	defer ticker.Stop()
	var err error
	for err == nil {
		select {
		case err = <-ended:
		case request := <-requests:
			err = s.answer(request)
		case <-s.wake:
			_, _, err = s.deliver()
		case <-ticker.C:
			err = s.notify()
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *watchStream) receive(requests chan<- *pb.WatchRequest) error {
	for {
		request, err := s.out.Recv()
		if err != nil {
			return err
		}
		select {
		case requests <- request:
		case <-s.out.Context().Done():
			return s.out.Context().Err()
		}
	}
}

func (s *watchStream) answer(request *pb.WatchRequest) error {
	if create := request.GetCreateRequest(); create != nil {
		return s.create(create)
	}
	if cancel := request.GetCancelRequest(); cancel != nil {
		s.store.watches.locked(func() { delete(s.watches, cancel.WatchId) })
		return s.out.Send(&pb.WatchResponse{Header: header(0), WatchId: cancel.WatchId, Canceled: true})
	}
	return s.progress(clientv3.InvalidWatchID)
}

func (s *watchStream) create(request *pb.WatchCreateRequest) error {
	one := &watch{
		id: s.nextID, names: spanOf(string(request.Key), string(request.RangeEnd)),
		before: request.PrevKv, notify: request.ProgressNotify, sent: request.StartRevision - 1, behind: true,
	}
	s.nextID++
	if request.StartRevision == 0 {
		ctx, cancel := context.WithTimeout(s.out.Context(), watchLimit)
		defer cancel()
		var err error
		if one.sent, err = s.store.newest(ctx); err != nil {
			return err
		}
	}
	s.store.watches.locked(func() { s.watches[one.id] = one })
	s.store.watches.look.ring()
	return s.out.Send(&pb.WatchResponse{Header: header(one.sent), WatchId: one.id, Created: true})
}

// deliver sends the events up to the stream's revision, and tells whether every watch is exactly there now.
func (s *watchStream) deliver() (revision int64, level bool, err error) {
	revision, behind := s.store.watches.due(&s.subscriber)
	level = true
	for _, one := range behind {
		if one.sent == revision {
			continue
		}
		ctx, cancel := context.WithTimeout(s.out.Context(), watchLimit)
		events, err := s.store.events(ctx, one.names, one.sent, revision)
		cancel()
		if err != nil {
			// The loop's next turn wakes the stream again.
			s.store.watches.locked(func() { one.behind = true })
			level = false
			continue
		}
		one.sent = revision
		if err := s.send(one, events); err != nil {
			return 0, false, err
		}
	}
	for _, one := range s.watches {
		level = level && one.sent <= revision
	}
	return revision, level, nil
}

func (s *watchStream) send(to *watch, events []event) error {
	if len(events) == 0 {
		return nil
	}
	answer := &pb.WatchResponse{Header: header(to.sent), WatchId: to.id}
	for _, e := range events {
		told := &mvccpb.Event{Kv: keyValue(e.now)}
		if e.now.version == 0 {
			told.Type = mvccpb.DELETE
		}
		if to.before && e.before.version > 0 {
			told.PrevKv = keyValue(e.before)
		}
		answer.Events = append(answer.Events, told)
	}
	return s.out.Send(answer)
}

// progress tells the stream's revision. A client resumes from there, so like etcd it says nothing while a watch is
// elsewhere. A stream without watches always gets an answer.
func (s *watchStream) progress(id int64) error {
	revision, level, err := s.deliver()
	if err != nil || !level {
		return err
	}
	return s.out.Send(&pb.WatchResponse{Header: header(revision), WatchId: id})
}

func (s *watchStream) notify() error {
	for id, one := range s.watches {
		if !one.notify {
			continue
		}
		if err := s.progress(id); err != nil {
			return err
		}
	}
	return nil
}
