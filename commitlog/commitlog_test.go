package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantErr(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got %v, want %v", what, err, want)
	}
}

// values returns the values of all records, and checks that their offsets run from Start to End.
func values(t *testing.T, l *Log) (all []string) {
	t.Helper()
	next := l.Start()
	for r, err := range l.Records(next) {
		must(t, err)
		if r.Offset != next {
			t.Fatalf("got offset %d, want %d", r.Offset, next)
		}
		all, next = append(all, string(r.Value)), next+1
	}
	if next != l.End() {
		t.Fatalf("the records end at %d, the log at %d", next, l.End())
	}
	return all
}

// closedLog returns the directory of a closed log with the values "value 0" to "value 9", and its only segment.
func closedLog(t *testing.T) (dir, segment string) {
	dir = filepath.Join(t.TempDir(), "new", "log")
	l, err := Open(dir, Options{})
	must(t, err)
	for i := range 10 {
		_, err := l.Append(Record{Value: fmt.Append(nil, "value ", i)})
		must(t, err)
	}
	must(t, l.Close())
	return dir, filepath.Join(dir, "00000000000000000000.log")
}

func TestRecordSurvivesReopen(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(dir, Options{})
	must(t, err)
	want := Record{Offset: 1, Timestamp: 1234, Key: []byte("k"), Headers: []record.Header{{Key: "h", Value: []byte("v")}}}
	_, err = l.Append(Record{Offset: 77}, want)
	must(t, errors.Join(err, l.Close()))
	l, err = Open(dir, Options{})
	must(t, err)
	defer l.Close()
	got, err := l.Read(1)
	must(t, err)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if first, err := l.Read(0); err != nil || first.Timestamp <= 0 {
		t.Errorf("a record without a timestamp was stored as %+v, %v", first, err)
	}
}

func TestInvalidCallsAreRejected(t *testing.T) {
	dir, _ := closedLog(t)
	if _, err := Open(dir, Options{SegmentBytes: -1}); err == nil {
		t.Error("Open accepted a negative segment size")
	}
	l, err := Open(dir, Options{SegmentBytes: 4096})
	must(t, err)
	_, err = Open(dir, Options{})
	wantErr(t, "second Open", err, ErrLocked)
	must(t, l.DeleteBefore(2))
	for _, offset := range []Offset{-1, 1, 11} {
		_, err := l.Read(offset)
		wantErr(t, "Read", err, ErrOutOfRange)
		wantErr(t, "Truncate", l.Truncate(offset), ErrOutOfRange)
		wantErr(t, "DeleteBefore", l.DeleteBefore(offset), ErrOutOfRange)
	}
	_, err = l.Read(10)
	wantErr(t, "Read at the end", err, ErrOutOfRange)
	_, err = l.Append(Record{Value: make([]byte, 5000)})
	wantErr(t, "large Append", err, ErrTooLarge)
	must(t, errors.Join(l.Close(), l.Close()))
	_, err = l.Append(Record{})
	wantErr(t, "Append", err, ErrClosed)
	_, err = l.Read(5)
	wantErr(t, "Read", err, ErrClosed)
	wantErr(t, "Sync", l.Sync(), ErrClosed)
}

func TestDeleteBeforeFreesSegments(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(dir, Options{SegmentBytes: 100}) // One record for each segment.
	must(t, err)
	defer l.Close()
	for range 5 {
		_, err := l.Append(Record{})
		must(t, err)
	}
	must(t, l.DeleteBefore(3))
	if files, _ := filepath.Glob(filepath.Join(dir, "*.log*")); len(files) != 2 {
		t.Errorf("got %q, want two segments", files)
	}
}

func TestCorruptRecordIsReported(t *testing.T) {
	dir, segment := closedLog(t)
	data, err := os.ReadFile(segment)
	must(t, err)
	must(t, os.WriteFile(segment, bytes.Replace(data, []byte("value 5"), []byte("value X"), 1), 0o644))
	l, err := Open(dir, Options{})
	must(t, err)
	defer l.Close()
	good := 0
	for _, err = range l.Records(0) {
		if err == nil {
			good++
		}
	}
	if good != 5 || !errors.Is(err, ErrDamaged) {
		t.Errorf("got %d records and %v, want 5 and ErrDamaged", good, err)
	}
	if r, err := l.Read(9); err != nil || string(r.Value) != "value 9" {
		t.Errorf("the record after the damage: %q, %v", r.Value, err)
	}
}

func TestOpenReportsDamageUntilCheckpointIsDeleted(t *testing.T) {
	for file, want := range map[string]int{"00000000000000000000.log": 9, checkpointFile: 10} {
		dir, _ := closedLog(t)
		info, err := os.Stat(filepath.Join(dir, file))
		must(t, err)
		must(t, os.Truncate(filepath.Join(dir, file), info.Size()-3))
		for range 2 {
			_, err = Open(dir, Options{})
			wantErr(t, file, err, ErrDamaged)
		}
		must(t, os.Remove(filepath.Join(dir, checkpointFile)))
		l, err := Open(dir, Options{})
		must(t, err)
		if got := values(t, l); len(got) != want {
			t.Errorf("%s: got %q, want %d records", file, got, want)
		}
		must(t, l.Close())
	}
}

func TestOpenReportsDeletedSegment(t *testing.T) {
	dir, _ := closedLog(t)
	must(t, os.Remove(filepath.Join(dir, "00000000000000000000.log")))
	for range 2 {
		_, err := Open(dir, Options{})
		wantErr(t, "Open", err, ErrDamaged)
	}
}

func TestCheckpointFormatIsStable(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(dir, Options{})
	must(t, err)
	_, err = l.Append(Record{Timestamp: 1234}, Record{Timestamp: 1000})
	must(t, errors.Join(err, l.DeleteBefore(1), l.Close()))
	got, err := os.ReadFile(filepath.Join(dir, checkpointFile))
	if want := "1 2 0 136 1 1234 0 0 0 0\nb8c106be\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestReadsDuringWrites(t *testing.T) {
	l, err := open(vfs.NewMem(), "/log", Options{SegmentBytes: 1000})
	must(t, err)
	defer l.Close()
	var readers sync.WaitGroup
	defer readers.Wait()
	readers.Go(func() {
		for range 200 {
			for r, err := range l.Records(0) {
				if err != nil && !errors.Is(err, ErrOutOfRange) || err == nil && string(r.Value) != fmt.Sprint(r.Offset) {
					t.Errorf("got %+v, %v", r, err)
				}
			}
		}
	})
	for i := range 200 {
		_, err := l.Append(Record{Value: fmt.Append(nil, l.End())})
		must(t, err)
		if i%10 == 9 {
			must(t, l.Truncate(l.End()-5))
		}
	}
}

// TestPowerFailureKeepsSyncedRecords compares a log with a slice, through random operations and power failures.
func TestPowerFailureKeepsSyncedRecords(t *testing.T) {
	rng := rand.New(rand.NewPCG(seeds.One(t), 2))
	fs, options := vfs.NewMem(), Options{SegmentBytes: 600}
	l, err := open(fs, "/data/log", options)
	must(t, err)
	var want []string // The value at each offset.
	var start, synced int
	for step := range 2000 {
		switch offset := start + rng.IntN(len(want)-start+1); rng.IntN(12) {
		case 0:
			must(t, l.Truncate(Offset(offset)))
			want, synced = want[:offset], offset
		case 1:
			must(t, l.DeleteBefore(Offset(offset)))
			start, synced = offset, len(want)
		case 2:
			must(t, l.Sync())
			synced = len(want)
		case 3:
			fs = fs.CrashClone(rng)
			l, err = open(fs, "/data/log", options)
			must(t, err)
			if end := int(l.End()); end < synced || end > len(want) {
				t.Fatalf("step %d: the log ends at %d, want %d to %d", step, end, synced, len(want))
			}
			want, synced = want[:l.End()], int(l.End())
		default:
			a, b := fmt.Sprint(step, "a"), fmt.Sprint(step, "b")
			first, err := l.Append(Record{Value: []byte(a)}, Record{Value: []byte(b)})
			if err != nil || int(first) != len(want) {
				t.Fatalf("step %d: Append returned %d, %v; want %d", step, first, err, len(want))
			}
			want = append(want, a, b)
		}
		if got := values(t, l); !slices.Equal(got, want[start:]) {
			t.Fatalf("step %d: got %q, want %q", step, got, want[start:])
		}
	}
}
