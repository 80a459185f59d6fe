//go:build etcd

package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// fillPrefix is outside /registry, so that no API server reads or caches the values.
const fillPrefix = "/filler/"

// runLabFill adds keys directly to this node's datastore, and prints the bytes that its database has then.
func runLabFill(args []string) int {
	setupLog("lab-fill")
	set := flag.NewFlagSet("lab-fill", flag.ContinueOnError)
	count := set.Uint("count", 0, "how many keys to add")
	size := set.Uint("bytes", 16, "the size of each value")
	if set.Parse(args) != nil {
		return 2
	}
	etcd, err := datastoreClient(localDatastore())
	if err != nil {
		log.Print(err)
		return 1
	}
	defer etcd.Close()
	total, err := fill(etcd, *count, *size)
	if err != nil {
		log.Print(err)
		return 1
	}
	fmt.Println(total)
	return 0
}

// writeKeys writes each key once, so that no compaction removes a value, and random bytes, which no snapshot compresses.
func writeKeys(etcd *clientv3.Client, count, size uint) error {
	run := fmt.Sprintf("%032x", rand.Uint64())
	random := rand.NewChaCha8([32]byte([]byte(run)))
	value := make([]byte, size)
	for number := range count {
		random.Read(value)
		key := fmt.Sprintf("%s%s/%06d", fillPrefix, run, number)
		err := insist(func(ctx context.Context) error {
			absent := clientv3.Compare(clientv3.ModRevision(key), "=", 0)
			_, err := etcd.Txn(ctx).If(absent).Then(clientv3.OpPut(key, string(value))).Commit()
			return err
		})
		if err != nil {
			return fmt.Errorf("write %s: %w", key, err)
		}
	}
	return nil
}

// fill has one writer for each thousand keys: etcd syncs the writes that wait together.
func fill(etcd *clientv3.Client, count, size uint) (int64, error) {
	writers := 1 + count/1000
	results := make(chan error, writers)
	for writer := range writers {
		go func() { results <- writeKeys(etcd, (count+writer)/writers, size) }()
	}
	for range writers {
		if err := <-results; err != nil {
			return 0, err
		}
	}
	var total int64
	err := insist(func(ctx context.Context) error {
		status, err := etcd.Status(ctx, etcd.Endpoints()[0])
		if err == nil {
			total = status.DbSizeInUse
		}
		return err
	})
	return total, err
}

// insist repeats a request that a busy datastore refuses, for up to two minutes.
func insist(request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for {
		err := request(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		log.Print(err)
		time.Sleep(time.Second)
	}
}
