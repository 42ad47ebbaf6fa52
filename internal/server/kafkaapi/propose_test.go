package kafkaapi

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/wire"
)

func TestConcurrentTopicDeletionSucceedsOnce(t *testing.T) {
	for _, second := range []struct {
		byName bool
		want   wire.ErrorCode
	}{{true, wire.UnknownTopicOrPartition}, {false, wire.UnknownTopicID}} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "durability=os")
			n.topic("t", 1)
			q := deleteTopic("t")
			if !second.byName {
				q.Topics[0].Name, q.Topics[0].TopicID = nil, n.Image().Topic("t").ID
			}
			a, b := n.dial(), n.dial()
			n.slowLog.Store(int64(time.Second))
			a.write(deleteTopic("t"), 6)
			time.Sleep(time.Millisecond)
			late := roundTrip[*wire.DeleteTopicsResponse](b, q, 6).Responses[0]
			early := decode[*wire.DeleteTopicsResponse](t, a.frame(), 6).Responses[0]
			if early.ErrorCode != 0 || late.ErrorCode != int16(second.want) {
				t.Errorf("%+v, then %+v, want %v", early, late, second.want)
			}
		})
	}
}

// A controller that has just taken over responds from the committed metadata, even before it has applied that to
// its replicas.
func TestNewControllerSeesUnappliedMetadata(t *testing.T) {
	n := newNode(t, "durability=os")
	before := n.Image()
	n.topic("t", 1)
	n.appliedImage.Store(before)
	c := n.dial()
	elect := wire.NewElectLeadersRequest()
	elect.TopicPartitions, elect.TimeoutMs = nil, 5000
	if r := roundTrip[*wire.ElectLeadersResponse](c, elect, 2); len(r.ReplicaElectionResults) != 1 {
		t.Errorf("an election of all: %+v", r)
	}
	if r := roundTrip[*wire.DeleteTopicsResponse](c, deleteTopic("t"), 6).Responses[0]; r.ErrorCode != 0 {
		t.Errorf("a deletion: %+v", r)
	}
}

func TestOneApplicationCannotFillTheControllersQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		n.topic("other", 1)
		n.slowLog.Store(int64(time.Second))
		var storm []*client
		for range 100 {
			storm = append(storm, n.dial())
			storm[len(storm)-1].write(deleteTopic("t"), 6)
		}
		identified := n.dial()
		storm = append(storm, identified)
		roundTrip[*wire.ApiVersionsResponse](identified, wire.NewApiVersionsRequest(), 0)
		synctest.Wait()
		before := n.budget.InUse()
		identified.write(deleteTopic("t"), 6)
		if synctest.Wait(); n.budget.InUse() != before {
			t.Errorf("a waiting request holds %d bytes", n.budget.InUse()-before)
		}
		administrator := n.dial()
		administrator.id = "administrator"
		administrator.write(deleteTopic("other"), 6)
		synctest.Wait()
		if got := n.proposals.Load(); got != 32+1 {
			t.Errorf("%d requests are at the controller", got)
		}
		n.slowLog.Store(0)
		for _, c := range append(storm, administrator) {
			if e := decode[*wire.DeleteTopicsResponse](t, c.frame(), 6).Responses[0].ErrorCode; e != 0 && e != int16(wire.UnknownTopicOrPartition) {
				t.Errorf("a deletion has failed with %v", wire.ErrorCode(e))
			}
		}
	})
}

// heldCoordinator takes requests, and completes them when the test says so.
type heldCoordinator struct {
	Coordinator
	done chan coordinator.Done
}

func (h heldCoordinator) Shards() []int32 { return []int32{0} }

func (h heldCoordinator) Submit(_ int32, _ any, done coordinator.Done) error {
	h.done <- done
	return nil
}

func TestOneApplicationCannotFillTheCoordinatorsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, held := newNode(t), heldCoordinator{done: make(chan coordinator.Done, 200)}
		n.replace(func(o *Options) { o.Groups = held })
		var all []*client
		for i := range 101 {
			c := n.dial()
			if i == 100 {
				c.id = "another"
			}
			c.write(wire.NewListGroupsRequest(), 4)
			all = append(all, c)
		}
		if synctest.Wait(); len(held.done) != 32+1 {
			t.Errorf("%d requests are at the coordinator", len(held.done))
		}
		began := time.Now()
		for range all {
			(<-held.done)(wire.NewListGroupsResponse(), nil)
		}
		for _, c := range all {
			if c.frame() == nil || time.Since(began) > 0 {
				t.Fatal("a request did not get the next free slot")
			}
		}
	})
}

func deleteTopic(name string) *wire.DeleteTopicsRequest {
	q := wire.NewDeleteTopicsRequest()
	q.TimeoutMs = 5000
	wire.Extend(&q.Topics).Name = &name
	return q
}
