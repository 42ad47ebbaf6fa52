package commitlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

func frozen(state string) Snapshot {
	if state == "" {
		return nil
	}
	return func() []byte { return []byte(state) }
}

// rolledLog has unwritten snapshots at the offsets 2 and 4. While isFull is set, no snapshot can be written.
type rolledLog struct {
	*Log
	mem    *vfs.Mem
	isFull bool
}

func newRolledLog(t *testing.T) *rolledLog {
	l := &rolledLog{mem: vfs.NewMem()}
	l.Log = mustOpen(t, vfs.NewFaulty(l.mem, func(o vfs.Op) error {
		if l.isFull && o.Matches(vfs.OpWrite, "*.snapshot") {
			return syscall.ENOSPC
		}
		return nil
	}), Options{Snapshot: func() Snapshot { return frozen(fmt.Sprint(l.End())) }})
	if err := errors.Join(l.mem.SyncDir("/"), l.addSegment(t), l.addSegment(t)); err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *rolledLog) addSegment(t *testing.T) error {
	mustAppend(t, l.Log, keyedBatch(t, record.BuilderOptions{}, 1000, "a=1", "b=1"), 1)
	return l.Roll()
}

// snapshotsIn returns the contents of the snapshot files of a rolledLog.
func snapshotsIn(fs vfs.FS) (all string) {
	for at := range model.Offset(20) {
		b, _ := vfs.ReadFile(fs, "/d/"+FileName(at, snapshotSuffix), maxSnapshot)
		all += string(b)
	}
	return all
}

func TestOperationsThatOvertakeUnwrittenSnapshots(t *testing.T) {
	checkpoint := func(l *rolledLog) error { _, err := l.Checkpoint(nil); return err }
	retain := func(l *rolledLog) error { _, err := l.Retain(testNow, Retention{Limit: 4}); return err }
	for name, c := range map[string]struct {
		do        func(*rolledLog) error
		want      string
		isDurable bool
	}{
		"nothing":        {func(*rolledLog) error { return nil }, "", false},
		"close":          {(*rolledLog).Close, "24", false},
		"recovery point": {checkpoint, "24", true},
		"truncation":     {func(l *rolledLog) error { return errors.Join(l.Truncate(2, ReasonRequest), checkpoint(l)) }, "2", true},
		"restart": {func(l *rolledLog) error {
			return errors.Join(l.TruncateFullyAndStartAt(4, ReasonRequest), checkpoint(l))
		}, "", true},
		"deletion": {func(l *rolledLog) error { return errors.Join(l.SetStart(2), retain(l)) }, "24", false},
		"deletion on a full disk": {func(l *rolledLog) error {
			l.isFull = true
			if err := errors.Join(l.SetStart(2), retain(l)); !vfs.IsNoSpace(err) || len(l.mu.deleted) > 0 {
				return fmt.Errorf("%d segments were deleted without their snapshot: %w", len(l.mu.deleted), err)
			}
			l.isFull = false
			return retain(l)
		}, "24", false},
		"recovery point after a full disk": {func(l *rolledLog) error {
			if l.isFull = true; checkpoint(l) == nil {
				return errors.New("the recovery point lacks snapshots")
			}
			l.isFull = false
			return checkpoint(l)
		}, "24", true},
		"write after close": {func(l *rolledLog) error {
			l.isFull = true
			err := l.Close()
			l.isFull = false
			_ = l.WriteSnapshots()
			return err
		}, "", false},
		"compaction": {func(l *rolledLog) error {
			m, _ := NewOffsetMap(1000, 0.5)
			_, err := NewCleaner(l.Log).Clean(t.Context(), CleanOptions{CleanScope: CleanScope{Limit: 4, RecoveryPoint: RecoveryPoint{Segment: 4}}, Map: m})
			return errors.Join(err, checkpoint(l))
		}, "24", true},
		"upload": {func(l *rolledLog) error {
			_, err := l.DurableSnapshot(4, func() ([]byte, error) { return l.readSnapshot(4) })
			return err
		}, "4", true},
	} {
		l := newRolledLog(t)
		if err := c.do(l); err != nil || snapshotsIn(l.mem) != c.want {
			t.Errorf("%s: snapshots %q, want %q: %v", name, snapshotsIn(l.mem), c.want, err)
		}
		for seed := range uint64(20) {
			if got := snapshotsIn(l.mem.CrashClone(rand.New(rand.NewPCG(seed, 1)))); c.isDurable && got != c.want {
				t.Errorf("%s: snapshots %q after crash %d", name, got, seed)
			}
		}
	}
}

func TestUnwrittenSnapshotsAreReadableAndBounded(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		l := newRolledLog(t)
		l.isFull = isFull
		for rolls := 3; rolls < 3*maxUnwrittenSnapshots; rolls++ {
			if err := l.addSegment(t); vfs.IsNoSpace(err) != (isFull && rolls > maxUnwrittenSnapshots) || len(l.mu.unwritten) > maxUnwrittenSnapshots {
				t.Fatalf("roll %d: %d unwritten: %v", rolls, len(l.mu.unwritten), err)
			}
			if at, b, _, err := l.LatestSnapshot(5); at != 4 || string(b) != "4" {
				t.Fatalf("roll %d: snapshot %q at %d: %v", rolls, b, at, err)
			}
		}
	}
}
