// The etcd counterpart of callers.ts, with etcd's own client. stores.ts builds it in test/support/backends/etcd.
// Usage: etcd-callers CALLERS KEYS VALUE_BYTES URL…
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

type caller struct {
	client    *etcd.Client
	keys      []string
	revisions []int64
	value     string
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func (c *caller) call(operation string, i int) {
	ctx, key := context.Background(), c.keys[i]
	switch operation {
	case "put":
		c.revisions[i] = must(c.client.Put(ctx, key, c.value)).Header.Revision
	case "get":
		if must(c.client.Get(ctx, key)).Kvs[0].ModRevision != c.revisions[i] {
			log.Fatalf("stale read of %s", key)
		}
	case "cas":
		isUnchanged := etcd.Compare(etcd.ModRevision(key), "=", c.revisions[i])
		response := must(c.client.Txn(ctx).If(isUnchanged).Then(etcd.OpPut(key, c.value)).Commit())
		if !response.Succeeded {
			log.Fatalf("conflict on %s", key)
		}
		c.revisions[i] = response.Header.Revision
	default:
		log.Fatalf("unknown operation %s", operation)
	}
}

func inParallel(callers []*caller, work func(*caller)) {
	var group sync.WaitGroup
	for _, c := range callers {
		group.Go(func() { work(c) })
	}
	group.Wait()
}

func main() {
	count, keys := must(strconv.Atoi(os.Args[1])), must(strconv.Atoi(os.Args[2]))
	value, urls := strings.Repeat("v", must(strconv.Atoi(os.Args[3]))), os.Args[4:]
	callers := make([]*caller, count)
	for n := range callers {
		client := must(etcd.New(etcd.Config{Endpoints: []string{urls[n%len(urls)]}}))
		callers[n] = &caller{client: client, revisions: make([]int64, keys), value: value}
		for i := range keys {
			callers[n].keys = append(callers[n].keys, fmt.Sprintf("caller-%d/key-%d", n, i))
		}
	}
	inParallel(callers, func(c *caller) {
		for i := range keys {
			c.call("put", i)
		}
	})
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		operation, seconds, _ := strings.Cut(lines.Text(), " ")
		start, duration := time.Now(), must(time.ParseDuration(seconds+"s"))
		var calls atomic.Int64
		inParallel(callers, func(c *caller) {
			for i := 0; i == 0 || time.Since(start) < duration; i++ {
				c.call(operation, i%keys)
				calls.Add(1)
			}
		})
		fmt.Printf("{\"calls\":%d,\"seconds\":%f}\n", calls.Load(), time.Since(start).Seconds())
	}
}
