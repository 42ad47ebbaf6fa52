package storelog

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

func scanRecords(each func(value []byte)) func(record.Batch) error {
	return func(b record.Batch) error {
		for r, err := range b.Records(0) {
			if err != nil {
				return err
			}
			each(r.Value)
		}
		return nil
	}
}

// ackedPartition is what a store has acknowledged for a partition.
type ackedPartition struct {
	number int
	end    uint64
}

// Acknowledged records survive power failures and process kills.
func TestAcknowledgedRecordsSurviveCrashes(t *testing.T) {
	for seed := range 9 {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			crash(t, uint64(seed))
		})
	}
}

func crash(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 6))
	synced := seed%3 != 0
	h := newHarness(t, Options{Sync: synced, SegmentBytes: 2000})
	if err := h.logs.Close(); err != nil {
		t.Fatal(err)
	}
	acked := map[rfc46.Partition]ackedPartition{}
	type cut struct {
		disk  *vfs.Mem
		acked map[rfc46.Partition]ackedPartition
	}
	var cuts []cut
	var one sync.Mutex // Logs are opened by several goroutines.
	h.fs = vfs.NewFaulty(h.mem, func(op vfs.Op) error {
		one.Lock()
		defer one.Unlock()
		if (op.Durable() || op.Kind == vfs.OpWrite) && rng.IntN(120) == 0 && len(cuts) < 5 {
			h.dropReserve()
			c := cut{h.mem.KillClone(), maps.Clone(acked)}
			if rng.IntN(2) == 0 {
				c.disk = h.mem.CrashClone(rng)
				if !synced {
					c.acked = nil // Only check that it starts and that its contents are valid.
				}
			}
			cuts = append(cuts, c)
		}
		return nil
	})
	h.open()
	for range 80 {
		if rng.IntN(25) == 0 {
			h.restart()
		}
		if rng.IntN(10) == 0 {
			h.now = h.now.Add(checkpointInterval)
			h.logs.Tick()
		}
		var runs []rfc46.Run
		for range 1 + rng.IntN(4) {
			p := part("t"+strconv.Itoa(rng.IntN(3)), "P"+strconv.Itoa(rng.IntN(3)))
			if len(runs) == 0 || p != runs[len(runs)-1].Partition {
				runs = append(runs, run(p, acked[p].end, 1+rng.IntN(20)))
			}
		}
		failed := h.logs.Append(runs)
		for _, r := range runs {
			if failed[r.Partition] == nil {
				acked[r.Partition] = ackedPartition{h.find(r.Partition).Number, r.End()}
			}
		}
	}
	for _, c := range cuts {
		n := h.reopenOn(c.disk)
		for p, want := range c.acked {
			if it := n.find(p); it.Number != want.number || it.End() < want.end {
				t.Fatalf("%v is number %d up to %d, acknowledged %+v", p, it.Number, it.End(), want)
			}
		}
		// Recovered records count as stored, so they must be as durable as appended ones.
		ends := n.ends()
		n = n.crashAgain(rng)
		n.expectAtLeast(ends)
		for p := range ends {
			n.append(run(p, n.find(p).End(), 5))
		}
		ends = n.ends()
		n = n.crashAgain(rng)
		n.expectAtLeast(ends)
		n.append(run(part("new", "P"), 0, 1))
		n.restart()
		n.expectAtLeast(ends)
	}
}

// dropReserve removes the reserve file, which takes up most of the disk, so that cloning the disk is cheap.
func (h *harness) dropReserve() { _ = h.mem.Remove("/store/" + datadir.ReserveFile) }

func (h *harness) crashAgain(rng *rand.Rand) *harness {
	h.Helper()
	h.dropReserve()
	if h.o.Sync {
		return h.reopenOn(h.mem.CrashClone(rng))
	}
	return h.reopenOn(h.mem.KillClone())
}

func (h *harness) ends() map[rfc46.Partition]ackedPartition {
	ends := map[rfc46.Partition]ackedPartition{}
	for _, p := range h.logs.Partitions() {
		ends[p.Partition] = ackedPartition{p.Number, p.End()}
	}
	return ends
}

// expectAtLeast checks that all partitions reach at least these end offsets.
func (h *harness) expectAtLeast(ends map[rfc46.Partition]ackedPartition) {
	h.Helper()
	for p, want := range ends {
		it := h.find(p)
		if it.End() < want.end {
			h.Fatalf("%v ends at %d, acknowledged %d", p, it.End(), want.end)
		}
		h.expect(p, want.number, 0, it.End())
	}
}
