package strays

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

func TestWhatALeaderConfirms(t *testing.T) {
	c := Contents{end: 200, lastEpoch: 3, epochs: []commitlog.EpochStart{{Epoch: 1}, {Epoch: 3, Start: 100}}}
	f := func(name string, epoch model.Epoch, end model.Offset, isCompacted bool, want model.Offset) {
		t.Helper()
		got := c.presumedBy(partition.EpochEnd{Epoch: epoch, End: end}, isCompacted)
		if got != want {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
	f("longer, or deleted by retention", 3, 500, false, 200)
	f("shorter", 3, 150, false, 150)
	f("other records of an earlier epoch", 2, 500, false, 100)
	f("unknown epoch", -1, -1, false, 0)
	f("epoch removed by compaction", 1, 250, true, 200)
	f("compaction may hide a divergence", 3, 250, true, 200)
	f("compacted, with the same end", 3, 200, true, 200)
}
