package partition

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// openTestFuture opens a future replica of p in another directory.
func openTestFuture(t testing.TB, fs vfs.FS, p *Partition) *Future {
	t.Helper()
	if err := fs.MkdirAll("/other/x-0"); err != nil {
		t.Fatal(err)
	}
	f, err := OpenFuture(p, Options{FS: fs, Dir: "/other/x-0", ID: p.ID, Self: 1, Config: p.Config()})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// logWithGapAtEnd returns a log whose last offsets hold no records: compaction removed a tombstone, and a power failure
// lost the records after it.
func logWithGapAtEnd(t *testing.T) (vfs.FS, *Partition) {
	t.Helper()
	cfg := topicConfig(t, "durability", "os", "cleanup.policy", "compact", "delete.retention.ms", "0")
	mem := vfs.NewMem()
	p := open(t, mem, cfg)
	b := record.NewBuilder(record.BuilderOptions{})
	if err := b.Add(record.Record{Timestamp: now.UnixMilli(), Key: []byte("a")}); err != nil {
		t.Fatal(err)
	}
	_, tombstone, err := b.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range []record.Batch{keyedBatch(t, record.BuilderOptions{}, "b=1"), tombstone} {
		if _, err := p.Append(b, true, now); err != nil {
			t.Fatal(err)
		}
	}
	compactAll(t, p)
	recoveryPoint, err := p.Log().Checkpoint(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Append(keyedBatch(t, record.BuilderOptions{}, "c=1"), true, now); err != nil {
		t.Fatal(err)
	}
	om, err := commitlog.NewOffsetMap(1<<20, 0.9)
	if err != nil {
		t.Fatal(err)
	}
	d, ok, err := p.Dirt(now, model.NoOffset, recoveryPoint)
	if !ok || err != nil {
		t.Fatal(ok, err)
	}
	if _, err := p.Clean(t.Context(), now, d, recoveryPoint, CleanResources{Map: om}); err != nil {
		t.Fatal(err)
	}
	if got := dumpLog(t, p); got != "0:b=1 2:c=1" {
		t.Fatal(got)
	}
	for seed := range uint64(100) {
		clone := mem.CrashClone(rand.New(rand.NewPCG(seed, 1)))
		p := open(t, clone, cfg, func(o *Options) { o.Log.RecoveryPoint = recoveryPoint })
		if p.Log().End() == 2 && dumpLog(t, p) == "0:b=1" {
			return clone, p
		}
	}
	t.Fatal("no simulated power failure lost the last record")
	return nil, nil
}

// A future replica gets the same log end offset even if the last offsets hold no records, so that no offset is
// assigned twice.
func TestFutureReplicaKeepsOffsetGapAtLogEnd(t *testing.T) {
	fs, p := logWithGapAtEnd(t)
	f := openTestFuture(t, fs, p)
	if _, err := f.Copy(1 << 20); err != nil {
		t.Fatal(err)
	}
	var taken *commitlog.Log
	for range 5 {
		if taken == nil {
			var err error
			if taken, err = f.Promote(1 << 20); err != nil {
				t.Fatal(err)
			}
		}
	}
	if taken == nil {
		t.Fatalf("ends at %d, and never at %d", f.End(), p.Log().End())
	}
	defer taken.Close()
	if end := p.Log().End(); end != 2 {
		t.Errorf("ends at %d", end)
	}
	flush(t, p)
	recoveryPoint, err := p.Log().Checkpoint(nil)
	if err != nil {
		t.Fatal(err)
	}
	if a, err := p.Append(keyedBatch(t, record.BuilderOptions{}, "d=1"), true, now); err != nil || a.Base != 2 {
		t.Errorf("offset %d assigned again, %v", a.Base, err)
	}
	if got := dumpLog(t, p); got != "0:b=1 [1,2) 2:d=1" {
		t.Error(got)
	}
	p.Close()
	l, err := commitlog.Open(fs, "/other/x-0", commitlog.Options{RecoveryPoint: recoveryPoint})
	if err != nil || l.End() != 3 {
		t.Error(l.End(), err)
	}
	l.Close()
}

// A future replica that retention has overtaken must not appear to have caught up.
func TestFutureReplicaOvertakenByRetention(t *testing.T) {
	mem := vfs.NewMem()
	p := open(t, mem, topicConfig(t, "durability", "os"))
	for range 20_000 {
		appendValues(t, p, "v")
	}
	f := openTestFuture(t, mem, p)
	var all sync.WaitGroup
	all.Go(func() {
		for o := range model.Offset(20_000) {
			if err := p.Log().SetStart(o); err != nil {
				t.Error(err)
			}
		}
	})
	for f.End() < p.Log().End() {
		n, err := f.Copy(1)
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 && f.End() < p.Log().End() {
			t.Fatalf("nothing to copy at %d of %d", f.End(), p.Log().End())
		}
	}
	all.Wait()
	f.Close()
}

func TestFutureKeepsAbortsAboveItsRecoveryPoint(t *testing.T) {
	mem := vfs.NewMem()
	p := open(t, mem, topicConfig(t, "durability", "os"))
	producer := record.Producer{ID: 1}
	g, verifyErr := p.VerifyTransaction(producer, false, now)
	_, appendErr := p.AppendWith(batch(t, record.BuilderOptions{Producer: &producer, Transactional: true}, "a"), AppendOptions{Guard: g}, now)
	f := openTestFuture(t, mem, p)
	_, copyErr := f.Copy(1000)
	recoveryPoint, err := f.Checkpoint()
	if err = errors.Join(verifyErr, appendErr, copyErr, err); err != nil {
		t.Fatal(err)
	}
	endTransaction(t, p, Marker{ProducerID: 1})
	_, err = f.Copy(1000)
	if err = errors.Join(err, f.Reopen("/other/x-0", recoveryPoint, func() error { return nil })); err != nil {
		t.Fatal(err)
	}
	left, err := f.Promote(1000)
	if err != nil {
		t.Fatal(err)
	}
	defer left.Close()
	if aborted, err := p.Aborted(0, 2); len(aborted) != 1 || err != nil {
		t.Errorf("aborted transactions after the move: %v, %v", aborted, err)
	}
}

func TestGapAboveAFuturesRecoveryPointRaisesNoDoubt(t *testing.T) {
	mem := vfs.NewMem()
	p := open(t, mem, topicConfig(t, "durability", "os", "cleanup.policy", "compact"))
	for _, r := range []string{"a=1", "b=1", "b=2"} {
		if _, err := p.Append(keyedBatch(t, record.BuilderOptions{}, r), true, now); err != nil {
			t.Fatal(err)
		}
	}
	compactAll(t, p)
	f := openTestFuture(t, mem, p)
	defer f.Close()
	_, firstErr := f.Copy(1)
	recoveryPoint, err := f.Checkpoint()
	_, secondErr := f.Copy(1000)
	err = errors.Join(firstErr, err, secondErr, f.Reopen("/other/x-0", recoveryPoint, func() error { return nil }))
	if err != nil || f.End() != 3 || f.log.Doubt() != "" {
		t.Errorf("the log ends at %d, with the doubt %q: %v", f.End(), f.log.Doubt(), err)
	}
}
