package commitlog

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// failReads returns a file system on which reads of the matching files fail until failing is cleared.
func failReads(fs vfs.FS, pattern string) (_ vfs.FS, failing *atomic.Bool) {
	failing = new(atomic.Bool)
	failing.Store(true)
	return vfs.NewFaulty(fs, func(o vfs.Op) error {
		if failing.Load() && o.Matches(vfs.OpRead, pattern) {
			return syscall.EIO
		}
		return nil
	}), failing
}

func TestReadErrorLeavesNoWrongTimestamp(t *testing.T) {
	for _, modTime := range []int64{1000, 100_000} { // These lie before and after the timestamps of the records.
		for _, lacksIndexes := range []bool{false, true} {
			t.Run(fmt.Sprint(modTime, lacksIndexes), func(t *testing.T) {
				s := pagedLog(t)
				err := s.fs.SetModTime("/d/"+FileName(0, logSuffix), modTime)
				if lacksIndexes {
					err = errors.Join(err, s.fs.Remove("/d/"+FileName(0, indexSuffix)), s.fs.Remove("/d/"+FileName(0, timeSuffix)))
				}
				if err != nil {
					t.Fatal(err)
				}
				fs, failing := failReads(s.fs, FileName(0, ".*"))
				l := mustOpen(t, fs, Options{RecoveryPoint: s.recoveryPoint})
				expectNoDeletion := func() {
					t.Helper()
					if n, err := l.Retain(time.UnixMilli(15_000), Retention{Age: time.Second, Limit: l.End()}); n != 0 || err != nil {
						t.Fatalf("deleted %d segments: %v", n, err)
					}
				}
				expectNoDeletion()
				if _, err := l.OffsetForTime(500); !errors.Is(err, ErrDamaged) {
					t.Errorf("lookup in the unreadable segment: %v", err)
				}
				failing.Store(false)
				expectNoDeletion()
				if p, err := l.MaxTimestamp(); p.Offset != 39 && !errors.Is(err, ErrDamaged) {
					t.Errorf("greatest timestamp before the scrub: %+v, %v", p, err)
				}
				if err := NewScrubber(l).Scrub(t.Context(), ScrubOptions{SuspectOnly: true}); err != nil {
					t.Fatal(err)
				}
				expectNoDeletion()
				found, err := l.OffsetForTime(15_000)
				greatest, greatestErr := l.MaxTimestamp()
				if found.Offset != 15 || greatest.Offset != 39 {
					t.Errorf("by time: %+v, %v; greatest timestamp: %+v, %v", found, err, greatest, greatestErr)
				}
			})
		}
	}
}

const abortedCount = 10

func appendAbortedTxn(t *testing.T, l *Log) {
	t.Helper()
	txn := record.BuilderOptions{Producer: &record.Producer{ID: 1}, Transactional: true}
	first, _ := mustAppend(t, l, keyedBatch(t, txn, 1000, "a="+strings.Repeat("v", 2000)), 0)
	marker, end := mustAppend(t, l, record.EndTxnMarker(1, 0, 0, record.Abort, 1001), 0)
	if err := l.AppendAborted(AbortedTxn{ProducerID: 1, First: first, Last: marker, LastStable: end}); err != nil {
		t.Fatal(err)
	}
}

// abortedLog has one segment with abortedCount aborted transactions of two offsets and about half a page each.
func abortedLog(t *testing.T) storedLog {
	fs := vfs.NewMem()
	l := mustOpen(t, fs, Options{IndexInterval: 100})
	for range abortedCount {
		appendAbortedTxn(t, l)
	}
	return store(t, fs, l)
}

func expectAborted(t *testing.T, l *Log, count int) {
	t.Helper()
	list, err := l.Aborted(0, l.End())
	for i, x := range list {
		if x.First != model.Offset(2*i) || x.Last != x.First+1 {
			t.Errorf("entry %d is %+v", i, x)
		}
	}
	if len(list) != count || err != nil {
		t.Errorf("%d of %d aborted transactions: %v", len(list), count, err)
	}
}

func TestRepairKeepsAbortsOfAnUnreadableTransactionIndex(t *testing.T) {
	s := abortedLog(t)
	l := s.open(t)
	seal(t, l)
	s = store(t, s.fs, l)
	replica := s.clone().open(t)
	s.setUnreadable(t, FileName(0, logSuffix), 8192)
	s.setUnreadable(t, FileName(0, txnSuffix), 0)
	l = s.open(t)
	mustScrub(t, l)
	if err := NewRepairer(l).Repair(t.Context(), RepairOptions{Fetch: fetchFrom(replica), RecoveryPoint: s.recoveryPoint}); err != nil {
		t.Fatal(err)
	}
	expectAborted(t, l, abortedCount)
}

func TestUnreadableTransactionIndexIsReplaced(t *testing.T) {
	for _, wasLoaded := range []bool{false, true} {
		s, name := abortedLog(t), FileName(0, txnSuffix)
		if !wasLoaded {
			s.setUnreadable(t, name, 0)
		}
		l := s.open(t)
		expectAborted(t, l, abortedCount)
		s.setUnreadable(t, name, 0)
		appendAbortedTxn(t, l)
		l = store(t, s.fs, l).open(t)
		if expectAborted(t, l, abortedCount+1); len(mustScrub(t, l)) > 0 {
			t.Error(l.Damaged())
		}
	}
}

func TestRepairNeedsTheLeaderEpochs(t *testing.T) {
	s, diverged := pagedLog(t), mustOpen(t, vfs.NewMem(), Options{})
	for range 40 {
		mustAppend(t, diverged, keyedBatch(t, record.BuilderOptions{}, 0, "a=other"), 0)
	}
	s.setUnreadable(t, FileName(0, logSuffix), 8192)
	s.setUnreadable(t, EpochFile, 0)
	l := s.open(t)
	mustScrub(t, l)
	err := NewRepairer(l).Repair(t.Context(), RepairOptions{Fetch: fetchFrom(diverged), RecoveryPoint: s.recoveryPoint})
	if !vfs.IsUnreadable(err) || len(l.Damaged()) == 0 {
		t.Errorf("the repair returns %v, and leaves %v", err, l.Damaged())
	}
}

func TestUnreadableSnapshotIsNotRecordedAsLost(t *testing.T) {
	mem := durableDir(t)
	l := mustOpen(t, mem, Options{})
	put(t, l, "a=1", "b=1")
	err := l.updateState(func(s *state) { s.Remote = &remoteRecord{Remote: Remote{StorageID: model.UUID{1}, End: 2}} })
	if err = errors.Join(err, l.writeSnapshot(2, []byte("state")), l.Close()); err != nil {
		t.Fatal(err)
	}
	storedLog{fs: mem}.remove(t, 0)
	fs, _ := failReads(mem, "*"+snapshotSuffix)
	l = mustOpen(t, fs, Options{Start: 2})
	if _, err := l.ReplayFrom(func([]byte) error { return errors.New("wrong checksum") }); !vfs.IsUnreadable(err) || l.Unverifiable() {
		t.Errorf("the replay returns %v, and the doubt is %q", err, l.Doubt())
	}
}

func TestUnreadableIndexOfTheActiveSegmentIsRebuilt(t *testing.T) {
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		s := pagedLog(t)
		s.setUnreadable(t, FileName(20, suffix), 0)
		l := s.open(t)
		for i := range int64(3) {
			mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 40_000+1000*i, "a="+strings.Repeat("v", 200)), 1)
		}
		l = store(t, s.fs, l).open(t)
		if p, err := l.OffsetForTime(30_000); p.Offset != 30 || len(mustScrub(t, l)) > 0 {
			t.Errorf("%s: %+v, %v, %v", suffix, p, err, l.Damaged())
		}
	}
}

func TestRepairGivesUpIfNewFilesAreUnreadableToo(t *testing.T) {
	s := pagedLog(t)
	options := RepairOptions{Fetch: fetchFrom(s.clone().open(t)), RecoveryPoint: s.recoveryPoint}
	l := s.open(t)
	repair := func() error {
		s.setUnreadable(t, FileName(0, logSuffix), 8192)
		mustScrub(t, l)
		return NewRepairer(l).Repair(t.Context(), options)
	}
	for range maxRewrites + 1 { // Repairs that last do not count.
		if err := repair(); err != nil || len(mustScrub(t, l)) > 0 {
			t.Fatal(err, l.Damaged())
		}
	}
	for range maxRewrites {
		if err := repair(); err != nil {
			t.Fatal(err)
		}
	}
	if err := repair(); !vfs.IsUnreadable(err) {
		t.Errorf("the last repair returns %v", err)
	}
}

func TestTimeIndexThatIsShortenedOrDeletedUnderAnOpenLogIsRebuilt(t *testing.T) {
	for _, isDeleted := range []bool{false, true} {
		s, name := pagedLog(t), FileName(20, timeSuffix)
		l := s.open(t)
		if s.edit(t, name, func(b []byte) []byte { return b[:5] }); isDeleted {
			if err := s.fs.Remove("/d/" + name); err != nil {
				t.Fatal(err)
			}
		}
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 40_000, "a=b"), 1)
		if p, err := l.OffsetForTime(30_000); p.Offset != 30 {
			t.Errorf("deleted %t: %+v, %v", isDeleted, p, err)
		}
	}
}

func TestTruncationRebuildsAShortenedIndex(t *testing.T) {
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		s := pagedLog(t)
		l := s.open(t)
		s.edit(t, FileName(20, suffix), func(b []byte) []byte { return b[:5] })
		if err := l.Truncate(35, ReasonElection); err != nil {
			t.Fatalf("%s: %v", suffix, err)
		}
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 34_500, "a=b"), 1)
		found, findErr := l.OffsetForTime(30_000)
		newest, err := l.MaxTimestamp()
		if found.Offset != 30 || newest.Offset != 35 {
			t.Errorf("%s: %+v, %v; greatest timestamp %+v, %v", suffix, found, findErr, newest, err)
		}
	}
}

// Once an index has a block to write, each append tries to write it.
func TestAppendsReadNothingAfterTheDirectoryIsDeleted(t *testing.T) {
	var count iocount.Counter
	fs := count.Wrap(vfs.NewMem())
	l := mustOpen(t, fs, Options{IndexInterval: 1})
	mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, "a=b"), 1)
	if err := fs.RemoveAll("/d"); err != nil {
		t.Fatal(err)
	}
	if c := count.Measure(func() {
		for range indexBlock/offsetWidth + 10 {
			mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, "a=b"), 1)
		}
	}); c.SegmentBytes > 0 {
		t.Errorf("read %d bytes of a segment of %d", c.SegmentBytes, l.Size())
	}
}
