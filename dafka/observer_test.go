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
