package controller

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// The replicas of a failed broker are not rebuilt on a broker whose log directories are all cordoned.
func TestReplaceAvoidsCordonedBroker(t *testing.T) {
	l := newBalancedCluster(t, "- - -")
	q := registrationRequest(4)
	q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: CordonedVersion, MaxSupportedVersion: 1})
	l.register(q, noSession)
	l.heartbeat(4)
	l.create(topicOn(1, 2))
	l.fence(2)
	l.register(registrationRequest(5), noSession)
	l.heartbeat(5)
	l.setClusterConfig("cluster.drained", "3")
	l.after(replacementDelay)
	if p := l.partition(); !slices.Equal(p.Adding, ids(5)) {
		t.Errorf("the replica is rebuilt on %v, want broker 5", p.Adding)
	}
}
