package commitlog

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Oldest reports the first segment's largest timestamp. The segment can be deleted regardless of its age, and its
// space is freed once no reader has it open.
func TestOldestSegmentCanBeDeletedEarly(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetTime(77)
	if err := mem.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	l, err := Open(mem, "/d", Options{SegmentBytes: 1000})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	f := func(want Oldest) {
		t.Helper()
		got, err := l.Oldest()
		if err != nil || got != want {
			t.Errorf("%+v %v, want %+v", got, err, want)
		}
	}
	add := func(at int64, bytes int) int64 {
		t.Helper()
		b := makeBatch(1, bytes, at, 1)
		if _, _, err := l.Append(b, 1, time.UnixMilli(at)); err != nil {
			t.Fatal(err)
		}
		return int64(len(b))
	}
	f(Oldest{})
	first := add(5000, 600)
	f(Oldest{Time: 5000, Bytes: first})
	add(3000, 600)
	f(Oldest{Time: 5000, Bytes: first, Sealed: true})
	add(4000, 600)
	if l.ActiveSize() == 0 || l.PendingDeletions() != 0 {
		t.Error(l.ActiveSize(), l.PendingDeletions())
	}

	v, err := l.Read(0, l.End(), 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}
	now := time.UnixMilli(10_000)
	if n, err := l.Retain(now, Retention{Oldest: 1, Limit: 0}); n != 0 || err != nil {
		t.Errorf("%d uncommitted segments were deleted, %v", n, err)
	}
	if n, err := l.Retain(now, Retention{Oldest: 1, Limit: l.End()}); n != 1 || err != nil || l.Start() != 1 {
		t.Errorf("%d segments, start %d, %v", n, l.Start(), err)
	}
	if l.PendingDeletions() != 1 || l.HeldBytes(time.Time{}) != 0 {
		t.Errorf("%d deletions pending, %d bytes held", l.PendingDeletions(), l.HeldBytes(time.Time{}))
	}
	if n, err := l.DeleteExpired(now, 0); n != 0 || err != nil {
		t.Error(n, err)
	}
	if l.HeldBytes(time.Time{}) != first || l.HeldBytes(now) != 0 {
		t.Errorf("%d bytes held, the reader has %d", l.HeldBytes(time.Time{}), first)
	}
	v.Close()
	if l.HeldBytes(time.Time{}) != 0 {
		t.Error("space is held without a reader")
	}
	if n, err := l.Retain(now, Retention{Oldest: 5, Limit: l.End()}); n != 1 || err != nil || l.Start() != 2 {
		t.Errorf("%d segments, start %d, %v: the active one stays", n, l.Start(), err)
	}
	f(Oldest{Time: 4000, Bytes: l.Size()})
}

// The age of a segment without timestamps is that of its file.
func TestSegmentWithoutTimestampsUsesFileAge(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetTime(77)
	if err := mem.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	l, err := Open(mem, "/d", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, _, err := l.Append(makeBatch(1, 10, -1, 1), 1, time.UnixMilli(5)); err != nil {
		t.Fatal(err)
	}
	if o, err := l.Oldest(); o.Time != 77 || err != nil {
		t.Errorf("%+v %v", o, err)
	}
}
