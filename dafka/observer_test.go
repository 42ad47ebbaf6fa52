package dafka

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// An observer's memory stays bounded, however many untrusted peers connect and subscribe.
func TestObserverIsBounded(t *testing.T) {
	c := configWithoutTower()
	o, err := Observe(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = o.Close(context.Background()) }()
	for range 1000 {
		gone := new(zmtp.Peer)
		for i := range 200 {
			o.subscribed(fmt.Appendf(nil, "M%d", i), gone)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	topics := 0
	for _, s := range o.subscribers {
		topics += len(s.topics)
	}
	if len(o.subscribers) > 200 || topics != o.topics {
		t.Errorf("%d closed connections are retained, %d topics, counted %d", len(o.subscribers), topics, o.topics)
	}
	m := rfc46.Message{Kind: rfc46.DirectHead, Subject: []byte("a"), Address: []byte("b"), Sequence: 6}
	o.headLocked(&m, "") // The sender is unknown.
	for i := range 1000 {
		o.headLocked(&m, strconv.Itoa(i))
	}
	p := o.partitions[Partition{"a", "b"}]
	if _, ok := p.holdings[""]; ok || len(p.holdings) > maxObservedStores || p.published != 7 {
		t.Errorf("published %d, %d stores", p.published, len(p.holdings))
	}
}

// configWithoutTower returns a configuration without a tower.
func configWithoutTower() *Config {
	c := DefaultConfig()
	c.Beacon.Sub, c.Beacon.Pub, c.Beacon.Bind = []string{"tcp://127.0.0.1:1"}, []string{"tcp://127.0.0.1:1"}, "tcp://127.0.0.1:*"
	return c
}

// A store keeps its branch for as long as it cannot move it, as with a full disk.
func TestRecordsOfDifferentBranchesAreNoCopies(t *testing.T) {
	first := rfc46.Epoch{ID: rfc46.ProducerEpochID(0, time.Time{}, "a")}
	next := rfc46.Epoch{ID: rfc46.ProducerEpochID(first.ID, time.Time{}, "b"), Base: 15, Parent: first.ID}
	other := rfc46.Epoch{ID: rfc46.ProducerEpochID(next.ID, time.Time{}, "c"), Base: 10, Parent: first.ID}
	for name, c := range map[string]struct {
		short, long rfc46.Epoch
		only        uint64
		copies      int
	}{
		"a store that lags":       {first, next, 0, 2},
		"a shorter, older branch": {first, other, 13, 1},
		"a shorter, newer branch": {other, next, 13, 1},
	} {
		o := &Observer{partitions: map[Partition]*observedPartition{}, stores: map[string]*observedStore{}}
		for store, tip := range map[string]rfc46.Tip{"A": {Epoch: c.short, Last: 12}, "B": {Epoch: c.long, Last: 19}} {
			o.headLocked(&rfc46.Message{Kind: rfc46.DirectHead, Sequence: tip.Last, Detail: &rfc46.Detail{Tips: []rfc46.Tip{tip}}}, store)
		}
		p, live := o.partitions[Partition{}], map[string]bool{"A": true, "B": true}
		p.settled = 13
		stores := []StoreInfo{{ID: "A", Verified: true}, {ID: "B", Verified: true}}
		stores[0].count(p, o.heldLocked(p, live), p.hasBranches(live), stores)
		if copies := o.describeLocked(Partition{}, p, live).Copies; stores[0].Only != c.only || copies != c.copies {
			t.Errorf("%s: %d records only there and %d copies, want %d and %d", name, stores[0].Only, copies, c.only, c.copies)
		}
	}
}
