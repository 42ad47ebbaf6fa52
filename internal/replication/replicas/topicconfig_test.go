package replicas

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

// Otherwise, adding partitions one at a time would take quadratic time.
func TestAddedPartitionReconfiguresOthersOnlyForASharedLimit(t *testing.T) {
	for key, want := range map[string]bool{"retention.bytes": false, "retention.topic.bytes": true} {
		w := newFixture(t, vfs.NewMem())
		w.start()
		w.create("t", 1, key+"=1000000")
		before := w.mustPartition("t", 0).Config()
		p := wire.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Leader, p.LeaderEpoch, p.Replicas, p.Isr = w.id("t"), 1, 1, 0, []int32{1}, []int32{1}
		w.apply(metadata.Record{Message: p})
		if got := w.mustPartition("t", 0).Config() != before; got != want {
			t.Errorf("with %s, the first partition was reconfigured: %v", key, got)
		}
	}
}
