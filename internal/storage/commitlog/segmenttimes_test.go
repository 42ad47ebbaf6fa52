package commitlog

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// newestTime is the timestamp of one batch of timedLog, and the modification time of its files.
	newestTime = 1 << 20
	// maxTimestampAt is the position of the greatest timestamp in a batch.
	maxTimestampAt = 35
)

// timedLog has one segment with six batches of two records. All but one are old.
func timedLog(t *testing.T, newest int, sealed bool) storedLog {
	fs := vfs.NewMem()
	fs.SetTime(newestTime)
	l := mustOpen(t, fs, Options{IndexInterval: 100})
	for i := range 6 {
		ts := int64(1000 + i)
		if i == newest {
			ts = newestTime
		}
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, ts, "a=00", "b=00"), 1)
	}
	if sealed {
		seal(t, l)
	}
	return store(t, fs, l)
}

// expectNotDue fails if retention, in either tier, or compaction takes the first segment of a timedLog for old.
func expectNotDue(t *testing.T, l *Log) {
	t.Helper()
	now := time.UnixMilli(newestTime)
	sealed, ok, err := l.SealedAbove(0)
	if !ok || Expired([]Extent{sealed}, 0, now, time.Second, -1) > 0 {
		t.Errorf("extents: %+v, %v", sealed, err)
	}
	if n, err := l.Retain(now, Retention{Age: time.Second, Limit: l.End()}); n > 0 || err != nil {
		t.Fatalf("deleted %d segments: %v", n, err)
	}
}

func TestCorruptHeaderDoesNotChangeWhenASegmentExpires(t *testing.T) {
	for field, corrupt := range map[string]func(b []byte){
		"earlier":  func(b []byte) { b[maxTimestampAt+5] = 0 },
		"later":    func(b []byte) { b[maxTimestampAt] = 1 },
		"negative": func(b []byte) { b[maxTimestampAt] = 0x80 },
		"length":   func(b []byte) { b[9] = 1 },
		"zeroed":   func(b []byte) { clear(b[:record.HeaderSize]) },
	} {
		for _, how := range []string{"sealed", "no index", "empty index", "recovered", "truncated", "unreadable index"} {
			for newest := range 5 {
				t.Run(fmt.Sprint(field, "/", how, "/", newest), func(t *testing.T) {
					s, index := timedLog(t, newest, how == "sealed" || how == "no index" || how == "empty index"), FileName(0, timeSuffix)
					s.edit(t, FileName(0, logSuffix), func(b []byte) []byte { corrupt(b[newest*batchBytes:]); return b })
					var err error
					switch how {
					case "no index", "recovered":
						err = s.fs.Remove("/d/" + index)
					case "empty index":
						s.edit(t, index, func([]byte) []byte { return nil })
					case "unreadable index":
						s.setUnreadable(t, index, 0)
					}
					l := s.open(t)
					if how == "truncated" {
						first, _ := mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 4*newestTime, "a=1"), 1)
						err = l.Truncate(first, ReasonElection)
					}
					if err = errors.Join(err, l.Roll()); err != nil {
						t.Fatal(err)
					}
					expectNotDue(t, l)
					l = store(t, s.fs, l).open(t)
					expectNotDue(t, l)
					if n, err := l.Retain(time.UnixMilli(2*newestTime), Retention{Age: time.Second, Limit: l.End()}); n != 1 {
						t.Errorf("deleted %d segments that are due: %v", n, err)
					}
				})
			}
		}
	}
}

func TestShortenedTimeIndexDoesNotConfirmACorruptHeader(t *testing.T) {
	const newest = 3
	s := timedLog(t, newest, true)
	s.edit(t, FileName(0, timeSuffix), func(b []byte) []byte { return b[:len(b)-timeWidth] })
	s.edit(t, FileName(0, logSuffix), func(b []byte) []byte {
		for i := newest; i < 5; i++ {
			clear(b[i*batchBytes+maxTimestampAt:][:8])
		}
		return b
	})
	l := s.open(t)
	for _, before := range []int64{newestTime, 2 * newestTime} {
		if expired, err := l.HasExpired(0, time.UnixMilli(before)); expired != (before > newestTime) || err != nil {
			t.Errorf("before %d: %t, %v", before, expired, err)
		}
	}
}

// The estimate is too low if a producer's clock is ahead, and too high otherwise.
func TestRepairReplacesTheEstimatedTimestamp(t *testing.T) {
	for _, modTime := range []int64{0, 2 * newestTime} {
		s := timedLog(t, 4, false)
		replica := s.clone().open(t)
		s.fs.SetTime(modTime)
		s.flip(t, FileName(0, logSuffix), 8*(4*batchBytes+maxTimestampAt))
		l := s.open(t)
		first, _ := mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 4*newestTime, "a=1"), 1)
		err := l.Truncate(first, ReasonElection)
		for round := 0; round < 4 && err == nil && len(mustScrub(t, l)) > 0; round++ {
			point, _ := l.Checkpoint(nil)
			if err = NewRepairer(l).Repair(t.Context(), RepairOptions{Fetch: fetchFrom(replica), RecoveryPoint: point}); errors.Is(err, ErrNotSealed) {
				err = l.Roll()
			}
		}
		want, _ := replica.MaxTimestamp()
		if got, lookupErr := l.MaxTimestamp(); got != want || err != nil || len(l.Damaged()) > 0 {
			t.Errorf("modified at %d: %+v, %v; repair: %v, %v", modTime, got, lookupErr, err, l.Damaged())
		}
	}
}

func TestMissingRecordsDoNotExpireWithTheirSegment(t *testing.T) {
	s := timedLog(t, 5, true)
	s.edit(t, FileName(0, logSuffix), func(b []byte) []byte { return b[:5*batchBytes] })
	l := s.open(t)
	for _, before := range []int64{newestTime, 2 * newestTime} {
		if expired, err := l.HasExpired(0, time.UnixMilli(before)); expired != (before > newestTime) || err != nil {
			t.Errorf("before %d: %t, %v", before, expired, err)
		}
	}
}

func TestTimestampOfAHealthySegmentNeedsOnlyHeaders(t *testing.T) {
	for _, step := range []int64{-1, 0, 1} {
		fs := vfs.NewMem()
		l := mustOpen(t, fs, Options{})
		b := "a=" + strings.Repeat("v", 8*scanBlock)
		for i := range int64(4) {
			mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000+step*i, b), 1)
		}
		seal(t, l)
		stored := store(t, fs, l)
		for i := range 4 {
			s := stored.clone()
			s.setUnreadable(t, FileName(0, logSuffix), int64(i*len(b)+len(b)/2)) // A read of the records would lead to an estimate.
			l = s.open(t)
			if o, err := l.Oldest(); o.Time != max(1000, 1000+3*step) || l.hasGuessedTimes(l.mu.segments[0]) {
				t.Errorf("step %d, batch %d: %+v, %v", step, i, o, err)
			}
		}
	}
}

func TestMaintenanceReportsUnreadableRecordsToTheScrubber(t *testing.T) {
	for _, position := range []int64{0, 2 * scanBlock} { // The cleaner reads the first header, and retention the last batch.
		fs := vfs.NewMem()
		fs.SetTime(newestTime)
		l := mustOpen(t, fs, Options{})
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, "a="+strings.Repeat("v", 4*scanBlock)), 1)
		seal(t, l)
		s := store(t, fs, l)
		s.setUnreadable(t, FileName(0, logSuffix), position)
		l, now := s.open(t), time.UnixMilli(newestTime)
		if _, err := NewCleaner(l).Stats(CleanScope{}, now, 0, true); errors.Is(err, ErrDamaged) != (position == 0) {
			t.Errorf("at %d, the cleaner: %v", position, err)
		}
		if expired, err := l.HasExpired(0, now); expired || err != nil || !l.mu.segments[0].health.suspect {
			t.Errorf("at %d, retention: %t, %v", position, expired, err)
		}
	}
}

func TestDamagedRecordsMayBeNewerThanTheirFile(t *testing.T) {
	s := timedLog(t, 4, true)
	s.edit(t, FileName(0, timeSuffix), func([]byte) []byte { return nil })
	s.flip(t, FileName(0, logSuffix), 8*(4*batchBytes+maxTimestampAt))
	for _, replicated := range []bool{false, true} {
		l := mustOpen(t, s.fs, Options{Clean: true, Replicated: replicated, TimestampAfter: time.Hour})
		for _, age := range []time.Duration{time.Hour, 2 * time.Hour} {
			if expired, err := l.HasExpired(0, time.UnixMilli(newestTime).Add(age)); expired != (!replicated || age > time.Hour) || err != nil {
				t.Errorf("replicated %t, after %v: %t, %v", replicated, age, expired, err)
			}
		}
	}
}

type failingStat struct{ vfs.FS }

func (failingStat) Stat(string) (vfs.Info, error) { return vfs.Info{}, errCrash }

func TestFailedStatIsNoEvidenceOfAge(t *testing.T) {
	l := timedLog(t, 4, true).open(t)
	l.fs = failingStat{l.fs}
	if n, err := l.Retain(testNow, Retention{Age: time.Second, Limit: l.End()}); n > 0 || !errors.Is(err, errCrash) {
		t.Errorf("deleted %d segments: %v", n, err)
	}
}

// If retention reads under the append lock, this test deadlocks.
func TestAppendsContinueWhileRetentionReads(t *testing.T) {
	var l *Log
	l = mustOpen(t, vfs.NewFaulty(timedLog(t, -1, true).fs, func(o vfs.Op) error {
		if l != nil && o.Matches(vfs.OpRead, FileName(0, logSuffix)) {
			mustAppend(t, l, makeBatch(1, 10, newestTime, 0), 1)
		}
		return nil
	}), Options{Clean: true})
	now, end := time.UnixMilli(newestTime), l.End()
	if expired, err := l.HasExpired(0, now); !expired {
		t.Errorf("not expired: %v", err)
	}
	if n, err := l.Retain(now, Retention{Age: time.Second, Limit: end}); n != 1 || l.End() == end {
		t.Errorf("deleted %d segments, end %d: %v", n, l.End(), err)
	}
}

func TestLostRecordsThatNoScrubHasFoundMayBeNewerThanTheirFile(t *testing.T) {
	s := timedLog(t, 5, true)
	s.edit(t, FileName(0, logSuffix), func(b []byte) []byte { return b[:5*batchBytes] })
	for _, limit := range []time.Duration{time.Hour, math.MaxInt64} {
		l := mustOpen(t, s.fs, Options{Clean: true, Replicated: true, TimestampAfter: limit})
		for _, age := range []time.Duration{time.Hour, 2 * time.Hour} {
			if expired, err := l.HasExpired(0, time.UnixMilli(newestTime).Add(age)); expired != (age > time.Hour) || err != nil {
				t.Errorf("limit %v, after %v: %t, %v", limit, age, expired, err)
			}
		}
	}
}
