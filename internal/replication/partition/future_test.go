package partition

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"weak"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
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

// abortInSegments aborts a transaction in each of n segments, and returns their first offsets.
func abortInSegments(t *testing.T, p *Partition, n model.ProducerID) (firsts []model.Offset) {
	t.Helper()
	for id := range n {
		firsts = append(firsts, appendInTransaction(t, p, record.Producer{ID: id}, strings.Repeat("v", oldSegmentBytes/2)).Base)
		endTransaction(t, p, Marker{ProducerID: id})
	}
	return firsts
}

// copyAndSync catches up in steps of one batch, with a sync after each.
func copyAndSync(t *testing.T, f *Future) {
	t.Helper()
	for f.End() < f.partition.End() {
		_, err := f.Copy(1)
		if err = errors.Join(err, f.Sync(func(commitlog.RecoveryPoint) error { return nil })); err != nil {
			t.Fatal(err)
		}
	}
}

func promote(t *testing.T, f *Future) {
	t.Helper()
	left, err := f.Promote(1000)
	if left == nil {
		t.Fatalf("not promoted: %v", err)
	}
	left.Close()
}

func TestMoveHoldsNoMemoryForWhatItHasCopied(t *testing.T) {
	const segments = 20
	var count iocount.Counter
	fs, cfg := count.Wrap(vfs.NewMem()), topicConfig(t)
	cfg.SegmentBytes = oldSegmentBytes
	p := open(t, fs, cfg)
	firsts := abortInSegments(t, p, segments)
	f := openTestFuture(t, fs, p)
	copyAndSync(t, f)
	if f.producers.LastStable(1) != 1 {
		t.Error("the producer state still has the first transaction")
	}
	producers, buf := weak.Make(f.producers), weak.Make(&f.buf[0])
	promote(t, f)
	if runtime.GC(); producers.Value() != nil || buf.Value() != nil {
		t.Error("the moved log keeps the mover's producer state or buffer")
	}
	entryBytes := int64(len(commitlog.FormatAborted(make([]commitlog.AbortedTxn, 1))))
	if c := count.Measure(func() { expectAbortedFrom(t, p, firsts...) }); c.ReadBytes < (segments-2)*entryBytes {
		t.Errorf("only %d of %d transaction indexes had left the memory", c.ReadBytes/entryBytes, segments)
	}
}

// In a tiered log with aborted transactions, a first segment without a producer snapshot counts as damage.
func TestTieredMoveResumesWithoutDoubt(t *testing.T) {
	fs, cfg := vfs.NewMem(), topicConfig(t)
	cfg.SegmentBytes = oldSegmentBytes
	p := open(t, fs, cfg)
	remote := commitlog.Remote{StorageID: model.UUID{1}, End: 10, Epochs: []commitlog.EpochStart{{Epoch: 1}}}
	if err := p.Log().RestartAboveRemote(remote, nil, commitlog.ReasonUploaded); err != nil {
		t.Fatal(err)
	}
	firsts := abortInSegments(t, p, 3)
	f := openTestFuture(t, fs, p)
	copyAndSync(t, f)
	_, err := f.Checkpoint()
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	promote(t, openTestFuture(t, fs, p))
	if doubt := p.Log().Doubt(); doubt != "" {
		t.Error(doubt)
	}
	if list, err := p.Log().Aborted(p.Log().Start(), p.End()); len(list) != len(firsts) {
		t.Errorf("aborted: %+v, %v", list, err)
	}
}

func TestTruncationAtTheEndOfAResumedMoveReadsOneSegment(t *testing.T) {
	var count iocount.Counter
	fs, cfg := count.Wrap(vfs.NewMem()), topicConfig(t)
	cfg.SegmentBytes = oldSegmentBytes
	p := open(t, fs, cfg)
	firsts := abortInSegments(t, p, 10)
	appendValues(t, p, "unreplicated")
	f := openTestFuture(t, fs, p)
	copyAndSync(t, f)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	f = openTestFuture(t, fs, p)
	if _, err := f.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	dropLastRecord(t, p)
	if c := count.Measure(func() { promote(t, f) }); c.SegmentBytes > 2*oldSegmentBytes {
		t.Errorf("read %d bytes", c.SegmentBytes)
	}
	state, err := producersBelow(p.Log(), p.End())
	if expectAbortedFrom(t, p, firsts...); err != nil || state.Len() != len(firsts) {
		t.Errorf("producers from the snapshot: %+v, %v", state, err)
	}
}

func TestOpenFutureStopsAtAnyRead(t *testing.T) {
	var count iocount.Counter
	mem, cfg := vfs.NewMem(), topicConfig(t)
	cfg.SegmentBytes = oldSegmentBytes
	p := open(t, mem, cfg)
	firsts := abortInSegments(t, p, 20)
	f := openTestFuture(t, mem, p)
	copyAndSync(t, f)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	for limit := int64(0); ; limit += 5 * oldSegmentBytes {
		var err error
		interrupted := func() error {
			if count.SegmentBytes() > limit {
				return context.Canceled
			}
			return nil
		}
		c := count.Measure(func() {
			f, err = OpenFuture(p, Options{FS: count.Wrap(mem), Dir: "/other/x-0", Config: cfg, Log: commitlog.Options{Interrupted: interrupted}})
		})
		if c.SegmentBytes > limit+3*oldSegmentBytes || err != nil && !errors.Is(err, context.Canceled) {
			t.Fatalf("read %d bytes, although stopped after %d: %v", c.SegmentBytes, limit, err)
		}
		if err == nil {
			break
		}
	}
	promote(t, f)
	expectAbortedFrom(t, p, firsts...)
}
