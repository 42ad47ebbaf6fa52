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

// A closing producer with no unacknowledged records still waits until a known peer that is slow to connect has
// received its head.
func TestCloseSendsHeadToSlowPeer(t *testing.T) {
	m := newMesh(t)
	p := m.producer("letters", func(c *dafka.Config) { c.Producer.MinAcks, c.Producer.HeadInterval = -1, waitTimeout })
	slow, err := nodes.Join(nodes.Options{ // It has no inlets, so it connects to no peer.
		Address: nodes.NewAddress(), Publisher: zmtp.Pub, Bind: m.config.Beacon.Bind, Host: "127.0.0.1",
		ToTowers: m.config.Beacon.Sub, FromTowers: m.config.Beacon.Pub, Interval: m.config.Beacon.Interval, Timeout: m.config.Beacon.Timeout,
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close(canceledContext())
	m.publish(p, 0, 3)
	ctx := testContext(t)
	for p.Stats().Peers == 0 || len(slow.Peers()) == 0 {
		time.Sleep(time.Millisecond)
		if ctx.Err() != nil {
			t.Fatal("the nodes did not discover each other")
		}
	}
	closed := make(chan error, 1)
	go func() { closed <- p.Close(ctx) }()
	for ; err == nil; _, err = p.Publish(canceledContext(), nil) { // Wait until Close has begun.
	}
	s := zmtp.New(zmtp.Options{Kind: zmtp.Sub})
	defer s.Close(canceledContext())
	for _, prefix := range append(rfc46.TopicPrefixes("letters"), rfc46.DirectRecord.Prefix(slow.Address())) {
		if err := s.Subscribe(prefix); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Connect(slow.Peers()[0].Endpoint); err != nil {
		t.Fatal(err)
	}
	// The records that were published before Close began may arrive first.
	for got := (rfc46.Message{}); got.Kind != rfc46.Head; {
		b, err := s.Receive(ctx)
		if err != nil {
			t.Fatal("the producer closed without sending its head: ", err)
		}
		for i := 0; i < len(b.Messages) && got.Kind != rfc46.Head; i++ {
			if _, err := got.ParseFrames(b.Messages[i]); err != nil || string(got.Address) != p.Address() {
				t.Fatalf("%q %v", b.Messages[i], err)
			}
		}
	}
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
}
