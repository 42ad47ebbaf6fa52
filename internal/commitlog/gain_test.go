package commitlog

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/internal/worlds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// gainWorld is a log whose gains somebody keeps. A batch is known by its timestamp.
type gainWorld struct {
	t     *testing.T
	rng   *rand.Rand
	mem   *vfs.Mem
	log   *Log
	gains []Gain
	epoch model.Epoch
	// at is the batch that each offset is of, and after the one that each was appended behind.
	at     []int64
	after  map[int64]int64
	during func() // Is called once, before the next rename.
}

// Whatever is appended, synced, cut and deleted: after a power cut a log and its gains have all that was said to be
// durable, and no batch stands behind another than the one it was appended to.
func TestGainWorlds(t *testing.T) {
	for seed := range uint64(worlds.Count(300)) {
		w := &gainWorld{t: t, rng: rand.New(rand.NewPCG(seed, 1)), mem: vfs.NewMem(), after: map[int64]int64{}}
		if err := w.mem.MkdirAll("/d"); err != nil || w.mem.SyncDir("/") != nil {
			t.Fatal(err)
		}
		fs := vfs.NewFaulty(w.mem, func(o vfs.Op) error {
			if f := w.during; f != nil && o.Matches(vfs.OpRename, "*.log.deleted") {
				w.during = nil
				var other sync.WaitGroup // It holds none of our locks.
				other.Go(f)
				other.Wait()
			}
			return nil
		})
		w.log = mustOpen(t, fs, Options{SegmentBytes: 1000})
		for range 60 {
			if w.step(); t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
		w.log.Close()
	}
}

func (w *gainWorld) ok(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *gainWorld) step() {
	l := w.log
	switch w.rng.IntN(16) {
	default:
		w.append()
	case 0, 1, 2, 3:
		w.sync(nil)
	case 4:
		w.ok(l.Sync())
	case 5:
		w.cut()
	case 6:
		w.sync(w.cut)
	case 7:
		w.during = func() {
			w.append()
			w.ok(l.Sync())
			w.crash()
		}
		_, err := l.Retain(testNow, Retention{All: true, Limit: l.SyncedEnd()})
		w.during = nil
		w.ok(err)
	case 8:
		if l.Holds(l.SyncedEnd()) {
			w.gains = nil
		}
	case 9, 10:
		w.crash()
	}
}

func (w *gainWorld) append() {
	id, n := int64(len(w.after)+1), 1+w.rng.IntN(2)
	if w.after[id] = 0; len(w.at) > 0 {
		w.after[id] = w.at[len(w.at)-1]
	}
	mustAppend(w.t, w.log, makeBatch(n, w.rng.IntN(200), id, 1), w.epoch)
	w.at = append(w.at, slices.Repeat([]int64{id}, n)...)
}

// cut truncates, for a leader who has other records there.
func (w *gainWorld) cut() {
	w.ok(w.log.Truncate(max(w.log.Start(), w.log.End()-model.Offset(w.rng.IntN(6)))))
	w.at = w.at[:w.log.End()]
	w.epoch++
}

// sync keeps a gain where there is one; between comes when it has been taken.
func (w *gainWorld) sync(between func()) {
	s, err := w.log.BeginSync()
	w.ok(err)
	gain, ok := s.Gain(nil, 700)
	if between != nil {
		between()
	}
	if ok {
		w.gains = append(w.gains, gain)
		s.Journaled()
	} else {
		err = s.Flush()
	}
	w.ok(w.log.FinishSync(s, err))
}

// crash looks at what a power cut would leave now.
func (w *gainWorld) crash() {
	l, err := Open(w.mem.CrashClone(w.rng), "/d", Options{})
	w.ok(err)
	defer l.Close()
	_, err = l.Restore(w.gains)
	w.ok(err)
	durable := w.log.SyncedEnd()
	if l.End() < durable || l.Start() > w.log.Start() {
		w.t.Errorf("[%d, %d) is there, [%d, %d) was durable", l.Start(), l.End(), w.log.Start(), durable)
	}
	last := int64(-1)
	w.ok(l.Scan(l.Start(), func(b record.Batch) error {
		id := b.MaxTimestamp()
		if b.BaseOffset() < durable && w.at[b.BaseOffset()] != id || last >= 0 && w.after[id] != last {
			w.t.Errorf("batch %d stands at %d, behind %d", id, b.BaseOffset(), last)
		}
		last = id
		return nil
	}))
}
