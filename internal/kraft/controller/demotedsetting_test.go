package controller

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// With a Kafka broker in the cluster, a new entry would have no effect. Old entries can still be removed.
func TestDemotingNeedsEveryNode(t *testing.T) {
	c := newSessionCluster(t)
	c.apply([]metadata.Record{{Message: &wire.RegisterBrokerRecord{BrokerID: 7}}, {Message: metadata.ConfigRecord(allBrokers, demotedKey, new("1,2"))}})
	for value, isAccepted := range map[string]bool{"1,2,3": false, "3": false, "2": true, "": true} {
		_, errs, err := c.testCluster.rules.AlterConfigs(c.tracker.Image(), []ConfigChange{{Resource: allBrokers, Keys: []KeyChange{{Name: demotedKey, Value: value}}}})
		if err != nil || (errs[0] == nil) != isAccepted {
			t.Errorf("%q: %v, %v", value, errs, err)
		}
	}
}
