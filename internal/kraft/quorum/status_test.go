package quorum

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStatusListsANodeAsSoonAsItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		if err := c.nodes[1].AwaitCaughtUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s := c.nodes[0].Status(); len(s.Observers) != 1 {
			t.Errorf("%+v", s)
		}
	})
}

// The nodes of this test never register, like a Kafka broker that has yet to find the controller.
func TestSoleVoterTellsAnUnregisteredObserverItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		time.Sleep(2 * voterCheckInterval)
		if voters := c.nodes[1].Voters(); len(voters) != 1 || len(voters[0].Endpoints) != 1 {
			t.Errorf("the observer knows the voters %+v", voters)
		}
	})
}
