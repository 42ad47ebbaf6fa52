package simulation

import (
	"errors"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// A node that was given a partition when it was dead already, and hears of it by a snapshot, makes it. One
// that it has had and lost stays offline.
func TestGivenWhileDead(t *testing.T) {
	for operations := 0; operations < 40; operations += 4 {
		givenWhileDead(t, operations)
	}
}

// givenWhileDead cuts the first start short, after so many durable operations.
func givenWhileDead(t *testing.T, operations int) {
	withNodes(t, []string{"metadata.log.max.record.bytes.between.snapshots=1"}, func(c *Cluster, w *writer) {
		n := c.nodes[2]
		give := func(topic string) {
			q := wire.NewCreateTopicsRequest()
			x := wire.Extend(&q.Topics)
			x.Name, x.NumPartitions, x.ReplicationFactor = topic, -1, -1
			wire.Extend(&x.Assignments).BrokerIDs = []int32{3}
			if r, err := peers.As[*wire.CreateTopicsResponse](w.ask(c.seeds[0], q)); err != nil || r.Topics[0].ErrorCode != 0 {
				t.Errorf("%s: %v, %v", topic, r, err)
			}
			time.Sleep(15 * time.Second)
		}
		give("lost")
		n.crash(powerCut, 0)
		give("new")
		if err := errors.Join(n.disk.RemoveAll("/data/lost-0"), n.disk.SyncDir("/data")); err != nil {
			t.Error(err)
		}
		n.start(1)
		n.crash(powerCut, operations)
		n.start(2)
		if err := n.await(); err != nil {
			t.Error(err)
		}
		for dir, want := range map[string]bool{"/data/new-0": true, "/data/lost-0": false} {
			if _, err := n.disk.Stat(dir); (err == nil) != want {
				t.Errorf("cut after %d: %s: %v, want it made: %t", operations, dir, err, want)
			}
		}
	})
}
