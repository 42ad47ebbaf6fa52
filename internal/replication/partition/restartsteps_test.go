package partition

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// If a step holds the partition's lock, this test deadlocks.
func TestRestartDeletesOldSegmentsOutsideTheLock(t *testing.T) {
	const segments, leaderStart = deletionStep + 20, 10_000
	prefix := RemotePrefix{StorageID: model.UUID{1}, Start: 3, End: leaderStart, Epochs: []commitlog.EpochStart{{Epoch: 1, Start: 3}}}
	for _, isTiered := range []bool{false, true} {
		var p *Partition
		mem, cfg, removed, renamed := vfs.NewMem(), topicConfig(t, "durability", "os"), 0, 0
		restart := func(at Position) error { return p.RestartAt(at, leaderStart) }
		if isTiered {
			cfg, restart = tieredConfig(t), func(at Position) error { return p.RestartAboveRemote(at, prefix) }
		}
		p = open(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
			if o.Kind == vfs.OpRemove {
				removed++
			} else if o.Kind == vfs.OpRename && strings.Contains(o.Path, ".log") {
				renamed++
				probed := make(chan model.Offset)
				go func() { probed <- p.HighWatermark() }()
				<-probed
			}
			return nil
		}), cfg)
		fillSegments(t, p, segments)
		for calls := 0; p.End() != leaderStart; calls++ {
			if isTiered && calls > 0 {
				expectTieredAfterCrash(t, mem, p, prefix.Start)
			}
			removed, renamed = 0, 0
			if err := restart(follow(t, p)); err != nil || renamed > deletionStep || calls > 4 {
				t.Fatalf("tiered: %t: call %d has deleted %d segments: %v", isTiered, calls, renamed, err)
			}
		}
		if removed > 5*maxRestartSegments {
			t.Errorf("tiered: %t: the restart has removed %d files", isTiered, removed)
		}
	}
}

// fillSegments appends n segments of one committed record each, from one idempotent producer.
func fillSegments(t *testing.T, p *Partition, n int32) {
	t.Helper()
	if id := p.Config().Tiering.StorageID; !id.IsZero() {
		if err := p.AdoptRemote(1, RemotePrefix{StorageID: id}); err != nil {
			t.Fatal(err)
		}
		p.Assign(soleLeader(1))
	}
	for i := range n {
		if err := p.Roll(); err != nil {
			t.Fatal(err)
		}
		if _, err := p.Append(batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: i}}, "v"), true, now); err != nil {
			t.Fatal(err)
		}
	}
	flush(t, p)
	if _, err := p.Log().Checkpoint(nil); err != nil {
		t.Fatal(err)
	}
}

// expectTieredAfterCrash checks that a power failure leaves a log that knows its uploaded records and its producer.
func expectTieredAfterCrash(t *testing.T, mem *vfs.Mem, before *Partition, start model.Offset) {
	t.Helper()
	p := open(t, mem.CrashClone(rand.New(rand.NewPCG(1, 1))), before.Config())
	if l := p.Log(); l.LogStart() > start || l.End() != before.End() || l.Doubt() != "" || p.mu.producers.Len() != 1 {
		t.Errorf("offsets %d to %d, %d producers, doubt %q", l.LogStart(), l.End(), p.mu.producers.Len(), l.Doubt())
	}
}

func TestRestartDoesNotTakeOtherRecordsForUploaded(t *testing.T) {
	p := open(t, vfs.NewMem(), tieredConfig(t))
	fillSegments(t, p, 2*maxRestartSegments)
	prefix := RemotePrefix{StorageID: model.UUID{1}, End: 100, Epochs: []commitlog.EpochStart{{Epoch: 1}, {Epoch: 2, Start: 5}}}
	if p.shrinkBeforeRestart(follow(t, p), prefix) || p.Log().Remote().End != 0 {
		t.Errorf("the remote range is %+v", p.Log().Remote())
	}
}
