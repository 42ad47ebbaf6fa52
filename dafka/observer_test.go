package dafka

import (
	"context"
	"fmt"
	"strconv"
	"testing"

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
	for name, c := range map[string]struct {
		hasBranch bool
		only      uint64
		copies    int
	}{
		"a store that lags": {false, 0, 2},
		"a branch":          {true, 13, 1},
	} {
		o := &Observer{partitions: map[Partition]*observedPartition{}, stores: map[string]*observedStore{}}
		o.headLocked(&rfc46.Message{Kind: rfc46.DirectHead, Sequence: 12, Detail: &rfc46.Detail{HasBranch: c.hasBranch}}, "A")
		o.headLocked(&rfc46.Message{Kind: rfc46.DirectHead, Sequence: 19, Detail: &rfc46.Detail{}}, "B")
		p, live := o.partitions[Partition{}], map[string]bool{"A": true, "B": true}
		p.settled = 13
		stores := []StoreInfo{{ID: "A", Verified: true}, {ID: "B", Verified: true}}
		stores[0].count(p, o.heldLocked(p, live), p.hasBranches(live), stores)
		if copies := o.describeLocked(Partition{}, p, live).Copies; stores[0].Only != c.only || copies != c.copies {
			t.Errorf("%s: %d records only there and %d copies, want %d and %d", name, stores[0].Only, copies, c.only, c.copies)
		}
	}
}
