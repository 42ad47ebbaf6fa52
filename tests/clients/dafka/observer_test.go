//go:build integration

package dafka

import (
	"log/slog"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	nodes "github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// An observer may discover a store before the store can respond to it. Once it can, the store sends a hello, and the
// observer repeats its request.
func TestObserverRetriesAfterStoreHello(t *testing.T) {
	m := newMesh(t)
	requests := make(chan string, 10)
	store, err := nodes.Join(nodes.Options{
		Address: nodes.NewAddress(), Publisher: zmtp.XPub, Bind: m.config.Beacon.Bind, Host: "127.0.0.1", HighWater: 1000, Log: slog.New(slog.DiscardHandler),
		ToTowers: m.config.Beacon.Sub, FromTowers: m.config.Beacon.Pub, Interval: m.config.Beacon.Interval, Timeout: m.config.Beacon.Timeout,
		Inlets: []nodes.Inlet{{Prefixes: [][]byte{rfc46.GetHeads.Prefix("")}, HighWater: 1000, Receive: func(b *zmtp.Batch, _ string) {
			defer b.Release()
			for _, frames := range b.Messages {
				var q rfc46.Message
				if _, err := q.ParseFrames(frames); err == nil {
					requests <- string(q.Address)
				}
			}
		}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close(canceledContext())
	o, err := dafka.Observe(&m.config, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close(canceledContext())
	observer, ctx := <-requests, testContext(t) // The response to this request is lost.
	for again := ""; again == ""; {
		store.Publish([]rfc46.Send{{Message: rfc46.Message{Kind: rfc46.StoreHello, Topic: []byte(observer), Address: []byte(store.Address())}}})
		select {
		case again = <-requests:
		case <-time.After(10 * time.Millisecond): // The store's connection is not up yet.
		case <-ctx.Done():
			t.Fatal("the observer did not repeat its request")
		}
	}
}
