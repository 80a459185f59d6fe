//go:build etcd

package main

import (
	"bufio"
	"net"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

// http2Start is how a client of HTTP/2 begins.
const http2Start = "PRI "

// socketServer serves k8s-dqlite's socket: gRPC to clients of HTTP/2, and the lab's own paths to those of HTTP/1.
type socketServer struct {
	grpc  *grpc.Server
	plain *http.Server
}

func newSocketServer(s *store) socketServer {
	// By default gRPC hangs up on a client that pings as often as the API server does.
	server := grpc.NewServer(grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}))
	api := &etcdAPI{store: s}
	pb.RegisterKVServer(server, api)
	pb.RegisterWatchServer(server, api)
	pb.RegisterLeaseServer(server, api)
	pb.RegisterMaintenanceServer(server, api)
	return socketServer{server, &http.Server{Handler: s.handler(), ReadHeaderTimeout: 10 * time.Second}}
}

// serve returns when the listener fails, or after close.
func (s socketServer) serve(listener net.Listener) error {
	forGRPC, forPlain := newBranch(listener), newBranch(listener)
	go s.grpc.Serve(forGRPC)
	go s.plain.Serve(forPlain)
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			peeked := peekedConn{conn, bufio.NewReader(conn)}
			to := forPlain
			if start, _ := peeked.reader.Peek(len(http2Start)); string(start) == http2Start {
				to = forGRPC
			}
			select {
			case to.conns <- peeked:
			case <-to.closed:
				conn.Close()
			}
		}()
	}
}

func (s socketServer) close() {
	s.plain.Close()
	s.grpc.Stop()
}

// peekedConn is a connection whose first bytes have been looked at.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(into []byte) (int, error) { return c.reader.Read(into) }

// branch gets some of a listener's connections. Closing it closes the listener.
type branch struct {
	net.Listener
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newBranch(of net.Listener) *branch {
	return &branch{Listener: of, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (b *branch) Accept() (net.Conn, error) {
	select {
	case conn := <-b.conns:
		return conn, nil
	case <-b.closed:
		return nil, net.ErrClosed
	}
}

func (b *branch) Close() error {
	b.once.Do(func() { close(b.closed) })
	return b.Listener.Close()
}
