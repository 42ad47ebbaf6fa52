package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// The cleaner reads a batch that is larger than its buffer, and stops at a corrupt length without allocating that
// much memory.
func TestCleanerReadsBatchLargerThanBuffer(t *testing.T) {
	mem := vfs.NewMem()
	l := mustOpen(t, mem, Options{})
	big := strings.Repeat("x", maxUnverifiedBatchBytes+100)
	put(t, l, "a=1", "b="+big, "a=2")
	mustClean(t, l, func(o *CleanOptions) { o.BufferBytes = 100 })
	if got := contents(t, l); got != "1:b="+big+" 2:a=2" {
		t.Errorf("%d bytes: %.30s", len(got), got)
	}
	l.Close()
	f, err := mem.OpenWrite("/d/" + FileName(0, logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	f.WriteAt([]byte{'!'}, 1000)
	l = mustOpen(t, mem, Options{Clean: true})
	put(t, l, "c=1")
	_, err = NewCleaner(l).Clean(t.Context(), cleanOptions(t, l))
	var d *Damage
	if !errors.As(err, &d) || d.Position != 0 {
		t.Errorf("%v", err)
	}
}

// A corrupt batch ends the pass. The log stays unchanged and online.
func TestCompactionStopsAtCorruptBatch(t *testing.T) {
	f := func(name string, position int64) {
		t.Helper()
		mem := vfs.NewMem()
		l := mustOpen(t, mem, Options{SegmentBytes: 300})
		put(t, l, "a=1", "a=2")
		put(t, l, "b=1", "b=2", "b=3", "c=1")
		file, err := mem.OpenWrite("/d/" + FileName(2, logSuffix))
		if err != nil {
			t.Fatal(err)
		}
		var b [1]byte
		file.ReadAt(b[:], position)
		b[0] ^= 0x41
		file.WriteAt(b[:], position)
		before, _ := vfs.ReadFile(mem, "/d/"+FileName(2, logSuffix), 1<<20)
		done, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l))
		var d *Damage
		if !errors.As(err, &d) || d.File != FileName(2, logSuffix) || done.End > 0 || l.Err() != nil {
			t.Errorf("%s: %v %+v, log: %v", name, err, done, l.Err())
		}
		after, _ := vfs.ReadFile(mem, "/d/"+FileName(2, logSuffix), 1<<20)
		if !bytes.Equal(before, after) || slices.ContainsFunc(fileNames(t, mem), func(n string) bool { return strings.HasSuffix(n, cleanedSuffix) }) {
			t.Errorf("%s: files changed: %v", name, fileNames(t, mem))
		}
		put(t, l, "d=1")
	}
	f("checksum", 65)
	f("length", 8)
	f("magic", 16)
	f("offset", 0)
	f("value", 70)
}

// After any I/O error the log has the same records, and can be compacted once the disk works again. It stays online
// unless the state of the disk is unknown.
func TestCompactionSurvivesIOErrors(t *testing.T) {
	f := func(kind vfs.OpKind, pattern string, failure error, offline bool) {
		t.Helper()
		name := string(kind) + " " + pattern
		var failing atomic.Bool
		mem := vfs.NewMem()
		fsys := vfs.NewFaulty(mem, func(o vfs.Op) error {
			if failing.Load() && o.Matches(kind, pattern) {
				return failure
			}
			return nil
		})
		l := mustOpen(t, fsys, Options{SegmentBytes: 300})
		put(t, l, "a=1", "a=2")
		put(t, l, "b=1", "a=3", "b=2")
		failing.Store(true)
		_, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l))
		if !errors.Is(err, failure) || (l.Err() != nil) != offline {
			t.Errorf("%s: %v, log: %v", name, err, l.Err())
		}
		failing.Store(false)
		if !offline {
			for _, n := range fileNames(t, mem) {
				if strings.HasSuffix(n, cleanedSuffix) || strings.HasSuffix(n, swapSuffix) {
					t.Errorf("%s: %s is left", name, n)
				}
			}
			mustClean(t, l)
			expectContents(t, l, "3:a=3 4:b=2")
		}
		l.Close()
		l = mustOpen(t, fsys, Options{WrittenByKafka: true})
		mustClean(t, l)
		expectContents(t, l, "3:a=3 4:b=2")
		verify(t, l)
	}
	f(vfs.OpCreate, "*.cleaned", syscall.ENOSPC, false)
	f(vfs.OpWrite, "*.log.cleaned", syscall.ENOSPC, false)
	f(vfs.OpWrite, "*.timeindex.cleaned", syscall.ENOSPC, false)
	f(vfs.OpSync, "*.log.cleaned", syscall.EIO, false)
	f(vfs.OpSync, "*.timeindex.cleaned", syscall.EIO, false)
	f(vfs.OpSetModTime, "*.cleaned", syscall.EPERM, false)
	f(vfs.OpRename, "*.log.swap", syscall.EIO, false)
	f(vfs.OpRename, "*.timeindex.swap", syscall.EIO, false)
	f(vfs.OpRead, "*.log", syscall.EIO, false)
	f(vfs.OpRename, "*.log.deleted", syscall.EIO, true)
	f(vfs.OpRename, "*.log", syscall.EIO, true)
	f(vfs.OpRename, "*.timeindex", syscall.EIO, true)
}

// A concurrent change to the log ends the pass.
func TestConcurrentChangeEndsCompaction(t *testing.T) {
	f := func(name string, meanwhile func(l *Log) error, want error) {
		t.Helper()
		mem := vfs.NewMem()
		l := mustOpen(t, mem, Options{SegmentBytes: 300})
		put(t, l, "a=1", "a=2")
		put(t, l, "b=1", "a=3", "b=2")
		put(t, l, "c=1")
		var once sync.Once
		finished := make(chan error, 1)
		done, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l, func(o *CleanOptions) {
			o.Pace = func(ctx context.Context, _ int) error {
				once.Do(func() { go func() { finished <- meanwhile(l) }() })
				// The pass stops before its next read, or when it has nothing left to read.
				select {
				case err := <-finished:
					finished <- err
				case <-ctx.Done():
				}
				return ctx.Err()
			}
		}))
		if !errors.Is(err, want) || done.End > 0 {
			t.Errorf("%s: %v %+v", name, err, done)
		}
		if err := <-finished; err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if slices.ContainsFunc(fileNames(t, mem), func(n string) bool { return strings.HasSuffix(n, cleanedSuffix) }) {
			t.Errorf("%s: %v", name, fileNames(t, mem))
		}
	}
	f("close", (*Log).Close, ErrClosed)
	f("truncate", func(l *Log) error { return l.Truncate(1, ReasonElection) }, ErrChanged)
	f("restart", func(l *Log) error { return l.TruncateFullyAndStartAt(100, ReasonElection) }, ErrChanged)
	ctx, cancel := context.WithCancel(t.Context())
	l := mustOpen(t, vfs.NewMem(), Options{})
	put(t, l, "a=1", "a=2")
	cancel()
	if _, err := NewCleaner(l).Clean(ctx, cleanOptions(t, l)); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	l.Close()
	if _, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l)); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
}

// A pass fails on a record without a key if KeysRequired is set, and if the disk has no space.
func TestCleanFailsWithoutKeyOrSpace(t *testing.T) {
	mem := vfs.NewMem()
	l := mustOpen(t, mem, Options{})
	put(t, l, "a=1", "=keyless", "a=2")
	before := fileNames(t, mem)
	_, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l, func(o *CleanOptions) { o.KeysRequired = true }))
	if !errors.Is(err, ErrNoKey) || !slices.Equal(fileNames(t, mem), before) {
		t.Error(err, fileNames(t, mem))
	}
	var asked int64
	_, err = NewCleaner(l).Clean(t.Context(), cleanOptions(t, l, func(o *CleanOptions) {
		o.HasSpace = func(n int64) bool { asked = n; return false }
	}))
	if !errors.Is(err, ErrNoSpace) || asked != l.Size() {
		t.Error(err, asked)
	}
	expectContents(t, l, "0:a=1 1:=keyless 2:a=2")
	if done := mustClean(t, l); done.Keyless != 1 {
		t.Errorf("%+v", done)
	}
	expectContents(t, l, "2:a=2")
}

// A reader of a segment that is being replaced keeps reading the old one.
func TestViewsSurviveCompaction(t *testing.T) {
	l := mustOpen(t, vfs.NewMem(), Options{})
	put(t, l, "a=1", "a=2", "b=1")
	v, err := l.Read(0, l.End(), 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	before, err := v.Bytes(nil)
	if err != nil {
		t.Fatal(err)
	}
	mustClean(t, l)
	l.Idle()
	l.Idle()
	if _, err := l.DeleteExpired(testNow, 0); err != nil {
		t.Fatal(err)
	}
	after, err := v.Bytes(nil)
	if err != nil || !bytes.Equal(after, before) {
		t.Errorf("%d bytes, %v", len(after), err)
	}
	expectContents(t, l, "1:a=2 2:b=1")
}

// All reads and writes are throttled, and a smaller buffer causes more reads.
func TestCleanIsThrottled(t *testing.T) {
	l := mustOpen(t, vfs.NewMem(), Options{})
	for range 50 {
		put(t, l, "a="+strings.Repeat("x", 200))
	}
	calls := func(buffer int) (n int) {
		l := mustOpen(t, vfs.NewMem(), Options{})
		for range 3 {
			put(t, l, strings.Split(strings.Repeat("a="+strings.Repeat("x", 200)+" ", 50)+"b=1", " ")...)
		}
		paced := int64(0)
		done := mustClean(t, l, func(o *CleanOptions) {
			o.BufferBytes = buffer
			o.Pace = func(_ context.Context, bytes int) error {
				n++
				paced += int64(bytes)
				return nil
			}
		})
		if paced < done.BytesIndexed+done.BytesRead+done.BytesWritten || done.BytesWritten == 0 {
			t.Errorf("paced %d of %+v", paced, done)
		}
		return n
	}
	if small, large := calls(1000), calls(100_000); small < 10*large {
		t.Errorf("%d reads with a small buffer, %d with a large one", small, large)
	}
}

// The cleaner starts writeback in small pieces, so that other syncs do not wait for much of it, and returns
// writeback errors.
func TestCleanStartsWritebackIncrementally(t *testing.T) {
	var given int
	var failure error
	l := mustOpen(t, vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
		if !o.Matches(vfs.OpWriteOut, "*.log.cleaned") {
			return nil
		}
		given++
		return failure
	}), Options{})
	for range 3 {
		for i := range 40 {
			mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, fmt.Sprintf("k%d=%s", i/2*2, strings.Repeat("x", 200_000))), 0)
		}
		seal(t, l)
	}
	before := contents(t, l)
	failure = syscall.EIO
	if _, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l)); !errors.Is(err, failure) {
		t.Error(err)
	}
	expectContents(t, l, before)
	given, failure = 0, nil
	done := mustClean(t, l)
	// Writeback is started for each piece, and awaited for all but the last.
	if pieces := int(done.BytesWritten / (writebackChunk + 200_100)); pieces < 3 || given < 2*pieces-1 {
		t.Errorf("%d writes began or ended, %d bytes", given, done.BytesWritten)
	}
}

// Appends, reads, deletions and timestamp lookups run concurrently with compaction.
func TestCompactionRunsBesideAppendsAndReads(t *testing.T) {
	l := mustOpen(t, vfs.NewMem(), Options{SegmentBytes: 2000, IndexInterval: 100})
	var done atomic.Bool
	var all sync.WaitGroup
	all.Go(func() {
		defer done.Store(true)
		for i := range 3000 {
			b := keyedBatch(t, record.BuilderOptions{}, int64(i), fmt.Sprintf("k%d=%d", i%37, i))
			if _, _, err := l.Append(b, 0, testNow); err != nil {
				t.Error(err)
				return
			}
			if i%100 == 0 {
				if err := l.Sync(); err != nil {
					t.Error(err)
				}
			}
		}
	})
	reader := func(seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 5))
		for !done.Load() && !t.Failed() {
			start := l.Start()
			from := start + model.Offset(rng.Int64N(int64(l.End()-start)+1))
			v, err := l.Read(from, l.End(), 1+rng.IntN(4000), true)
			if errors.Is(err, ErrOutOfRange) {
				continue // The segment was deleted in the meantime.
			}
			if err != nil {
				t.Error(err)
				return
			}
			b, err := v.Bytes(nil)
			v.Close()
			if err != nil {
				t.Error(err)
				return
			}
			for next := model.Offset(0); len(b) > 0; {
				batch, rest, err := record.Next(b)
				if err != nil || batch.CRC() != batch.ComputeCRC() || batch.LastOffset() < max(from, next) {
					t.Errorf("read at %d: batch at %d after %d: %v", from, batch.BaseOffset(), next, err)
					return
				}
				next, b = batch.End(), rest
			}
			ts, end := rng.Int64N(3000), l.End()
			p, err := l.OffsetForTime(ts)
			if err != nil || p.Offset >= 0 && p.Timestamp < ts || p.Offset < 0 && int64(end) > ts && l.Start() < end {
				t.Errorf("time %d: %+v %v, end %d", ts, p, err, end)
				return
			}
			if _, err := l.Aborted(from, l.End()); err != nil {
				t.Error(err)
			}
			if _, err := NewCleaner(l).Stats(CleanScope{from, l.End(), permissiveRecoveryPoint(l)}, testNow, time.Millisecond, true); err != nil {
				t.Error(err)
			}
		}
	}
	for i := range uint64(3) {
		all.Go(func() { reader(i) })
	}
	all.Go(func() {
		for !done.Load() {
			l.Idle()
			l.SetStart(l.Start() + 1)
			if _, err := l.Retain(testNow, Retention{Limit: l.SyncedEnd()}); err != nil {
				t.Error(err)
			}
			if _, err := l.DeleteExpired(testNow, 0); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Millisecond)
		}
	})
	passes := 0
	for !done.Load() {
		_, err := NewCleaner(l).Clean(t.Context(), cleanOptions(t, l, func(o *CleanOptions) {
			o.Limit, o.HighWatermark = l.SyncedEnd(), l.SyncedEnd()
		}))
		if err != nil && !errors.Is(err, ErrChanged) {
			t.Fatal(err)
		}
		passes++
	}
	all.Wait()
	seal(t, l)
	mustClean(t, l)
	if got := strings.Count(contents(t, l), "="); got != 37 {
		t.Errorf("%d keys after %d passes", got, passes)
	}
	verify(t, l)
}

func TestRecoverySyncsASwapBeforeItRemovesTheOriginals(t *testing.T) {
	mem, segment := vfs.NewMem(), "/d/"+FileName(0, logSuffix)
	l := mustOpen(t, mem, Options{})
	put(t, l, "a=1")
	l.Close()
	batches, err := vfs.ReadFile(mem, segment, 1<<20)
	// The process is killed between the rename and the sync of the directory.
	if err = errors.Join(err, mem.SyncDir("/"), vfs.WriteFile(mem, segment+cleanedSuffix, batches), mem.Rename(segment+cleanedSuffix, segment+swapSuffix)); err != nil {
		t.Fatal(err)
	}
	err = errors.New("the original was not removed")
	mustOpen(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
		if o.Matches(vfs.OpRemove, "*"+logSuffix) {
			_, err = mem.DurableClone(func(string) bool { return true }).Stat(segment + swapSuffix)
		}
		return nil
	}), Options{})
	if err != nil {
		t.Error(err)
	}
}
