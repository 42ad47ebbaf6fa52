package storelog

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// withEpoch returns a store with records 0 to 39 of an epoch, in batches of ten.
func withEpoch(t *testing.T, o Options, id rfc46.EpochID) (*harness, rfc46.Split) {
	h, p := newHarness(t, o), part("t", "P")
	for first := uint64(0); first < 40; first += 10 {
		r := run(p, first, 10)
		r.Epoch.ID = id
		h.append(r)
	}
	h.restart()
	return h, rfc46.Split{Partition: p, Range: rfc46.Range{From: 15, To: 40}, Tip: id}
}

// heldOf returns the records of a partition that a store serves, in that partition or in its branches.
func (h *harness) heldOf(origin rfc46.Partition) (held rfc46.Ranges) {
	for _, p := range h.logs.Partitions() {
		for sequence := range uint64(40) {
			_, _ = h.logs.NewReader().Read(p.Partition, sequence, sequence+1, func(value []byte, _ int64, _ rfc46.Epoch) bool {
				if string(value) == content(origin, sequence) {
					held = held.Union(rfc46.Span(sequence, sequence+1))
				}
				return false
			})
		}
	}
	return held
}

// The split is in the middle of a batch, and the store does not sync its appends.
func TestSplitLosesNoRecordAtAnyPowerFailure(t *testing.T) {
	id := rfc46.ProducerEpochID(0, time.Time{}, "a")
	h, split := withEpoch(t, Options{SegmentBytes: 2000}, id)
	rng, cuts, isSplitting := rand.New(rand.NewPCG(1, 6)), []*vfs.Mem{}, false
	var one sync.Mutex
	h.fs = vfs.NewFaulty(h.mem, func(op vfs.Op) error {
		one.Lock()
		defer one.Unlock()
		if isSplitting && op.Durable() {
			cuts = append(cuts, h.mem.CrashClone(rng))
		}
		return nil
	})
	h.restart()
	h.dropReserve()
	isSplitting = true
	h.logs.Split([]rfc46.Split{split})
	isSplitting = false
	for i, disk := range append(cuts, h.mem.CrashClone(rng)) {
		disk.SetLimitedFeatures() // This saves the memory of the reserve.
		n := h.reopenOn(disk)
		if held := n.heldOf(split.Partition); held.Count() != 40 {
			t.Fatalf("power failure %d of %d leaves %v", i, len(cuts), held)
		}
		if split.To = n.logs.Holding(split.Partition).End; split.To > split.From {
			n.logs.Split([]rfc46.Split{split})
		}
		origin, branch := n.logs.Holding(split.Partition), n.logs.Holding(split.Branch(15, fmt.Sprintf("%016X", uint64(id))))
		if !slices.Equal(origin.Held(), rfc46.Span(0, 15)) || !slices.Equal(origin.Tips, []rfc46.Tip{{Epoch: rfc46.Epoch{ID: id}, Last: 14}}) ||
			!slices.Equal(branch.Held(), rfc46.Span(15, 40)) || len(branch.Gaps) > 0 {
			t.Fatalf("after power failure %d, the split leaves %+v and %+v", i, origin, branch)
		}
	}
}

func TestSplitTruncatesNothingThatItCannotCopy(t *testing.T) {
	h, split := withEpoch(t, Options{Sync: true}, rfc46.ProducerEpochID(0, time.Time{}, "a"))
	h.fs = vfs.NewFaulty(h.mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Path, "/t-1/") {
			return syscall.ENOSPC
		}
		return nil
	})
	h.restart()
	h.logs.Split([]rfc46.Split{split})
	if h.expect(split.Partition, 0, 0, 40); !h.logs.Holding(split.Partition).HasBranch {
		t.Error("the store does not say that it has a branch")
	}
}

func TestRecordsThatATopicHasLostAreSetAside(t *testing.T) {
	h, split := withEpoch(t, Options{Sync: true}, rfc46.LeaderEpochID(3, 7))
	h.logs.Split([]rfc46.Split{split})
	h.expect(split.Partition, 0, 0, 15)
	files, err := h.mem.ReadDir("/store/t-0")
	if err != nil || len(h.logs.Partitions()) != 1 || !slices.ContainsFunc(files, func(f vfs.Info) bool { return filepath.Ext(f.Name) == ".aside" }) {
		t.Errorf("%d partitions and the files %v: %v", len(h.logs.Partitions()), files, err)
	}
}

// The second split empties the log that the first one has begun, and leaves it below its first offset.
func TestRecordsThatExpireAfterASplitAreNoGap(t *testing.T) {
	h, split := withEpoch(t, Options{Age: time.Hour}, rfc46.LeaderEpochID(3, 7))
	split.From = 35
	h.logs.Split([]rfc46.Split{split})
	split.Range = rfc46.Range{From: 5, To: 35}
	h.logs.Split([]rfc46.Split{split})
	h.restart()
	h.append(run(split.Partition, 5, 10))
	for range 3 {
		h.now = h.now.Add(2 * time.Hour)
		h.logs.Tick()
	}
	if got := h.logs.Holding(split.Partition); got.Start != 15 || len(got.Gaps) > 0 {
		t.Errorf("retention leaves %+v", got)
	}
}
