package store

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/dafka/tower"
	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// BenchmarkProducersComeAndGo logs a store's size while one node publishes a record under each of 100,000 addresses. The
// idle traffic is the store's response to one request for heads.
func BenchmarkProducersComeAndGo(b *testing.B) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	c := dafka.DefaultConfig()
	c.Tower.Sub, c.Tower.Pub, c.Beacon.Bind = "tcp://127.0.0.1:*", "tcp://127.0.0.1:*", "tcp://127.0.0.1:*"
	c.Beacon.Interval, c.Beacon.Timeout, c.Store.RetentionTime, c.Store.DB = 10*time.Millisecond, time.Minute, 2*time.Second, b.TempDir()
	tw, err := tower.New(c, nil)
	must(err)
	defer tw.Close(context.Background())
	c.Beacon.Sub, c.Beacon.Pub = []string{tw.Sub()}, []string{tw.Pub()}
	s, err := New(c, Options{})
	must(err)
	defer s.Close(context.Background())
	responses, bytes := make(chan int, 1), 0
	node, err := mesh.Join(mesh.Options{
		Address: "N", Publisher: zmtp.Pub, Bind: c.Beacon.Bind, ToTowers: c.Beacon.Sub, FromTowers: c.Beacon.Pub, Timeout: time.Minute, Log: slog.New(slog.DiscardHandler),
		Inlets: []mesh.Inlet{{Prefixes: [][]byte{rfc46.DirectHead.Prefix("N"), rfc46.HeadsEnd.Prefix("N")}, Receive: func(batch *zmtp.Batch, _ string) {
			for _, m := range batch.Messages {
				if bytes += len(m[0]); rfc46.Kind(m[0][0]) == rfc46.HeadsEnd {
					responses <- bytes
					bytes = 0
				}
			}
			batch.Release()
		}}},
	})
	must(err)
	defer node.Close(context.Background())
	for done := 0; done < 100_000; {
		var sends []rfc46.Send
		for range 100 {
			done++
			sends = append(sends, rfc46.Send{Message: rfc46.Message{Kind: rfc46.Record, Subject: []byte("t"), Address: fmt.Appendf(nil, "%032X", done)}})
		}
		for s.logs.Stats().Records < uint64(done) {
			node.Publish(sends)
			time.Sleep(100 * time.Millisecond)
		}
		if done%20_000 == 0 {
			node.Publish([]rfc46.Send{{Message: rfc46.Message{Kind: rfc46.GetHeads, Address: []byte("N")}}})
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			b.Logf("%d producers after %v: %d partitions, %d MiB of heap, %d KiB of heads", done, b.Elapsed(), len(s.Partitions()), m.HeapAlloc>>20, <-responses>>10)
		}
	}
}
