package rfc46

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Two records are published before the store starts, and one after. The producer finishes when they are
// acknowledged, and a later consumer gets all three from the store.
func TestStoreAcknowledgesAndServesEarlierRecords(t *testing.T) {
	p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "hello"})
	for _, content := range []string{"1", "2"} {
		if _, err := p.Publish(startTime, []byte(content)); err != nil {
			t.Fatal(err)
		}
	}
	p.Drain() // There is no subscriber yet.
	p.Terminate()
	if p.Done() {
		t.Fatal("the producer finished although no store has its records")
	}
	p.ending = false

	w := NewWriter(startTime, WriterOptions{Address: "W", Reader: "R"})
	r := NewReader(ReaderOptions{Address: "R", Writer: "W"})
	log := map[uint64][]byte{}
	if _, err := p.Publish(startTime, []byte("3")); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		for _, s := range p.Drain() {
			w.Handle(startTime, &s.Message, s.Content, "P")
		}
		out := w.Drain()
		for _, run := range out.Runs {
			for i, content := range run.Contents {
				log[run.First+uint64(i)] = content
			}
			w.Stored(startTime, run.Partition, Holding{End: run.End()})
			r.SetHolding(run.Partition, Holding{End: run.End()})
		}
		for _, s := range append(out.Sends, w.Drain().Sends...) {
			p.Handle(startTime, &s.Message, "W")
		}
		p.Serve(100)
	}
	p.Terminate()
	if !p.Done() {
		t.Error("the producer does not finish")
	}

	c := newConsumerTest(t, ConsumerOptions{Reset: Earliest})
	c.Subscribe(startTime, "hello")
	r.Subscribed([]byte("LC"))
	for range 3 {
		for _, s := range r.Drain() {
			c.Handle(startTime, &s.Message, s.Content, "R")
		}
		out := c.Drain()
		c.out.Deliveries = out.Deliveries
		for _, s := range out.Sends {
			r.Handle(&s.Message)
		}
		r.ServeHeads(100)
		for read, ok := r.Next(100); ok; read, ok = r.Next(100) {
			for i := range uint64(read.Count) {
				m := read.Message(read.First+i, 0, Epoch{})
				c.Handle(startTime, &m, log[m.Sequence], "R")
			}
			r.Served(read, read.First+uint64(read.Count))
		}
	}
	c.expectEffects(`deliver hello/P 0 "1"`, `deliver hello/P 1 "2"`, `deliver hello/P 2 "3"`)
}

// A node is reached at its advertised host until its beacons stop. Without an advertised host, it is reached at the
// address that the tower saw.
func TestNodeIsReachableUntilBeaconsStop(t *testing.T) {
	tower := Tower{Own: netip.MustParseAddr("192.0.2.1")}
	loopback := netip.MustParseAddr("127.0.0.1")
	peers := NewPeers(startTime, PeersOptions{Address: "receiver"})
	peers.Tick(startTime)
	peers.Drain()
	announce := func(b Beacon) {
		t.Helper()
		heard, err := ParseBeacon(b.Frames())
		if err != nil {
			t.Fatal(err)
		}
		peer, err := ParsePeer(tower.Rewrite(heard, loopback).Frames())
		if err != nil {
			t.Fatal(err)
		}
		peers.Handle(startTime, peer)
	}
	announce(Beacon{Address: "sender", Host: "somestring", Port: 1000})
	found := []Peer{{"sender", "tcp://somestring:1000"}}
	if d := cmp.Diff(found, peers.Drain().Connect); d != "" {
		t.Error(d)
	}
	for now := startTime; now.Before(after(4 * time.Second)); now = now.Add(time.Second) {
		peers.Tick(now)
		if gone := peers.Drain().Disconnect; len(gone) > 0 {
			t.Errorf("%v are gone after %v", gone, now.Sub(startTime))
		}
	}
	peers.Tick(after(4 * time.Second))
	if d := cmp.Diff(found, peers.Drain().Disconnect); d != "" {
		t.Error(d)
	}
	announce(Beacon{Address: "sender", Port: 1000})
	if d := cmp.Diff([]Peer{{"sender", "tcp://192.0.2.1:1000"}}, peers.Drain().Connect); d != "" {
		t.Error(d)
	}
}
