package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

// pagedLog has segments at 0 and 20, each of 20 batches of one record and about a quarter of a page. Batch i has the
// timestamp 1000*i.
func pagedLog(t *testing.T) storedLog {
	fs := vfs.NewMem()
	l := mustOpen(t, fs, Options{IndexInterval: 100})
	for i := range 40 {
		if i == 20 {
			seal(t, l)
		}
		mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, int64(1000*i), fmt.Sprint(i, "=", strings.Repeat("v", 1000))), 1)
	}
	return store(t, fs, l)
}

func (s storedLog) setUnreadable(t *testing.T, name string, position int64) {
	t.Helper()
	if err := s.fs.SetUnreadable("/d/"+name, position); err != nil {
		t.Fatal(err)
	}
}

func (s storedLog) sizeOf(t *testing.T, name string) int64 {
	t.Helper()
	info, err := s.fs.Stat("/d/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size
}

func (s storedLog) segmentSizes(t *testing.T) map[string]int64 {
	sizes := map[string]int64{}
	for _, name := range fileNames(t, s.fs) {
		if strings.HasSuffix(name, logSuffix) {
			sizes[name] = s.sizeOf(t, name)
		}
	}
	return sizes
}

func TestUnreadablePageIsRepairedFromAReplica(t *testing.T) {
	intact := pagedLog(t)
	replica := intact.clone().open(t)
	want, _ := consume(replica, 1<<20)
	for _, suffix := range []string{logSuffix, indexSuffix, timeSuffix} {
		name := FileName(0, suffix)
		for position := int64(0); position < intact.sizeOf(t, name); position += 4096 {
			s := intact.clone()
			s.setUnreadable(t, name, position)
			l := s.open(t)
			if _, err := consume(l, 3000); errors.Is(err, ErrDamaged) != (suffix == logSuffix) || l.Err() != nil {
				t.Fatalf("%s at %d: %v, and the log has %v", name, position, err, l.Err())
			}
			if damage := mustScrub(t, l); len(damage) != 1 || damage[0].To-damage[0].From > 6 {
				t.Fatalf("%s at %d: %+v", name, position, damage)
			}
			if err := NewRepairer(l).Repair(t.Context(), RepairOptions{Fetch: fetchFrom(replica), RecoveryPoint: s.recoveryPoint}); err != nil {
				t.Fatal(err)
			}
			if got, err := consume(l, 3000); err != nil || !bytes.Equal(got, want) || len(mustScrub(t, l)) > 0 {
				t.Fatalf("%s at %d, after the repair: %v, %+v", name, position, err, l.Damaged())
			}
		}
	}
}

// Recovery cannot tell whether unreadable bytes were acknowledged, so it leaves the log as it is.
func TestRecoveryRemovesNothingAfterAReadError(t *testing.T) {
	intact, name := pagedLog(t), FileName(20, logSuffix)
	for position := int64(0); position < intact.sizeOf(t, name); position += 4096 {
		for _, afterLostSector := range []bool{false, true} {
			s := intact.clone()
			if afterLostSector && position > 0 { // The search for the next batch then meets the unreadable page.
				s.edit(t, name, func(b []byte) []byte { clear(b[position-2048 : position]); return b })
			}
			s.setUnreadable(t, name, position)
			before := s.segmentSizes(t)
			if _, err := Open(s.fs, "/d", Options{}); !vfs.IsUnreadable(err) || !maps.Equal(s.segmentSizes(t), before) {
				t.Errorf("at %d: %v; the segments were %v and are %v", position, err, before, s.segmentSizes(t))
			}
		}
	}
}

func TestRetentionKeepsUnreadableRecordsThatAreNotDue(t *testing.T) {
	s, name := pagedLog(t), FileName(0, logSuffix)
	s.setUnreadable(t, name, 8192)
	s.setUnreadable(t, FileName(0, timeSuffix), 0)
	if err := s.fs.SetModTime("/d/"+name, 19_000); err != nil {
		t.Fatal(err)
	}
	l := s.open(t)
	for _, tc := range []struct{ now, want int }{{19_500, 0}, {20_500, 0}, {40_500, 1}} {
		if n, err := l.Retain(time.UnixMilli(int64(tc.now)), Retention{Age: time.Second, Limit: l.End()}); n != tc.want || err != nil {
			t.Errorf("at %d: deleted %d segments: %v", tc.now, n, err)
		}
	}
}

func TestAppendContinuesAfterAnUnreadableLastPage(t *testing.T) {
	s, name := pagedLog(t), FileName(20, logSuffix)
	size := s.sizeOf(t, name)
	s.setUnreadable(t, name, size-1)
	l := s.open(t)
	mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 40_000, "a=1"), 1)
	v, err := l.ReadVerified(40, 41, 1<<20, true)
	if v.Close(); err != nil || v.End() != 41 || s.sizeOf(t, name) != size {
		t.Errorf("read up to %d: %v; the damaged segment has %d of %d bytes", v.End(), err, s.sizeOf(t, name), size)
	}
}

func TestPassingReadErrorNeedsNoReplica(t *testing.T) {
	s := pagedLog(t)
	var failing atomic.Bool
	l := mustOpen(t, vfs.NewFaulty(s.fs, func(o vfs.Op) error {
		if failing.Load() && o.Matches(vfs.OpRead, "*.log") {
			return syscall.EIO
		}
		return nil
	}), Options{RecoveryPoint: s.recoveryPoint})
	failing.Store(true)
	mustScrub(t, l)
	if err := NewRepairer(l).Repair(t.Context(), RepairOptions{}); !errors.Is(err, ErrNoReplica) {
		t.Fatal(err)
	}
	failing.Store(false)
	err := errors.Join(NewRepairer(l).Repair(t.Context(), RepairOptions{}), NewScrubber(l).Scrub(t.Context(), ScrubOptions{SuspectOnly: true}))
	if _, readErr := consume(l, 1<<20); err != nil || readErr != nil {
		t.Error(err, readErr)
	}
}
