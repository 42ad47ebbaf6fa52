package simulation

import (
	"testing"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A node may ask about its stray log before it learns that the partition is moving back to it.
func TestLeaderSyncsBeforeItConfirmsToAReplicaOutsideTheISR(t *testing.T) {
	withRacks(t, "- - -", nil, func(o *operator) {
		w := newWriter(o.net, 0, o.rng, o.seeds[:2])
		defer w.close()
		must(t, w.create(1, map[string]string{"durability": "os"}), o.nodes[2].stop(), w.produce(0))
		leader, err := o.leader(w, 0)
		must(t, err)
		q := wire.NewOffsetForLeaderEpochRequest()
		q.ReplicaID = 3
		topic := wire.Extend(&q.Topics)
		topic.Topic = w.topic
		wire.Extend(&topic.Partitions).LeaderEpoch = w.parts[0].epoch
		must(t, w.retry(func() error {
			resp, err := w.request(leader.address(), q)
			if err != nil {
				return err
			}
			return errorOf(resp.(*wire.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode)
		}))
		if synced := leader.logOf(t, w, 0).SyncedEnd(); synced < model.Offset(w.parts[0].acked) {
			t.Errorf("the leader has confirmed %d records, and synced %d", w.parts[0].acked, synced)
		}
	})
}
