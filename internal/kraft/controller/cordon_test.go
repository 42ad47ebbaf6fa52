package controller

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// The replicas of a failed broker are not rebuilt on a broker whose log directories are all cordoned.
func TestReplaceAvoidsCordonedBroker(t *testing.T) {
	l := newLives(t, 1, 2, 3)
	q := broker(4)
	q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: CordonedVersion, MaxSupportedVersion: 1})
	l.register(q, nobody)
	l.beat(4)
	l.create(on(1, 2))
	l.fence(2)
	l.register(broker(5), nobody)
	l.beat(5)
	l.set("cluster.drained", "3")
	l.apply(l.cluster.rules.Replace(l.track.Image(), 2, l.now))
	if p := l.partition(); !slices.Equal(p.Adding, ids(5)) {
		t.Errorf("the replica is rebuilt on %v, want broker 5", p.Adding)
	}
}
