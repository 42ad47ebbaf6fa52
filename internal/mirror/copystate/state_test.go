package copystate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

var start = time.Unix(1e9, 0)

// batch has one record for each letter, and a gap for each '-'.
func batch(t testing.TB, base model.Offset, letters string) record.Batch {
	b := record.NewBuilder(record.BuilderOptions{BaseOffset: base})
	var err error
	for i, letter := range []byte(letters) {
		if letter != '-' {
			err = cmp.Or(err, b.AddAt(record.Record{Offset: base + model.Offset(i), Timestamp: record.NoTimestamp, Value: []byte{letter}}))
		}
	}
	_, built, buildErr := b.Build(nil)
	if err := cmp.Or(err, buildErr); err != nil {
		t.Fatal(err)
	}
	return built
}

// formatZero returns a message of Kafka 0.9 without a key.
func formatZero(offset uint64, letter byte) record.Batch {
	body := []byte{0, 0, 255, 255, 255, 255, 0, 0, 0, 1, letter}
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, offset), uint32(4+len(body)))
	return append(binary.BigEndian.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

func TestFirstResponseAfterConnecting(t *testing.T) {
	last, next := batch(t, 0, "abc"), batch(t, 3, "de")
	damaged := append(slices.Clone(next[:len(next)-1]), 1)
	compacted, overdue := Rules{Compacted: true, DeleteRetention: time.Hour}, Rules{Compacted: true, DeleteRetention: time.Second}
	for name, c := range map[string]struct {
		rules      Rules
		fetched    record.Batch
		appended   record.Batch
		unverified bool
		err        string
	}{
		"same batch":             {fetched: slices.Concat(last, next), appended: next},
		"partial last batch":     {fetched: slices.Concat(last, next, batch(t, 5, "f")[:64]), appended: next},
		"other record":           {fetched: slices.Concat(batch(t, 0, "abx"), next), err: "other records at offset 2"},
		"missing record":         {fetched: slices.Concat(batch(t, 0, "a-c"), next), err: "other records at offset 1"},
		"longer batch":           {fetched: batch(t, 0, "abcd"), err: "other records"},
		"wrong checksum":         {fetched: slices.Concat(last, damaged), err: "wrong checksum"},
		"offsets out of order":   {fetched: slices.Concat(last, next, next), err: "out of order"},
		"compacted in part":      {rules: compacted, fetched: slices.Concat(batch(t, 0, "--c"), next), appended: next},
		"compacted away":         {rules: compacted, fetched: next, appended: next, unverified: true},
		"compacted and changed":  {rules: compacted, fetched: batch(t, 0, "--x"), err: "other records at offset 2"},
		"overdue without a gap":  {rules: overdue, fetched: slices.Concat(last, next), appended: next},
		"overdue with a gap":     {rules: overdue, fetched: slices.Concat(last, batch(t, 4, "e")), err: "tombstones"},
		"overdue, emptied batch": {rules: overdue, fetched: slices.Concat(last, record.AppendEmptied(nil, next)), err: "tombstones"},
	} {
		s := New(start, 0)
		s.Connect(3)
		got := s.Fetched(start.Add(time.Minute), c.rules, Response{End: 9, Records: c.fetched}, last)
		if !bytes.Equal(got, c.appended) || s.Unverified != c.unverified || s.Checked != (c.err == "") || !strings.Contains(s.Error, c.err) {
			t.Errorf("%s: appended %d bytes, want %d; state %+v", name, len(got), len(c.appended), s)
		}
	}
}

func TestOldFormatsAreConverted(t *testing.T) {
	s := New(start, 0)
	s.Connect(8)
	got := record.Batch(s.Fetched(start, Rules{}, Response{End: 9, Records: append(formatZero(7, 'a'), formatZero(8, 'b')...)}, batch(t, 7, "a")))
	if got.SetLeaderEpoch(0); !bytes.Equal(got, batch(t, 8, "b")) {
		t.Errorf("appended %x, state %+v", got, s)
	}
}

func TestShorterSourceFailsOnlyIfItLasts(t *testing.T) {
	s, last := New(start, 0), batch(t, 0, "abc")
	for _, step := range []struct {
		after  time.Duration
		end    model.Offset
		failed bool
	}{{0, 2, false}, {Grace - 1, 2, false}, {Grace, 3, false}, {2 * Grace, 2, false}, {3 * Grace, 2, true}} {
		s.Connect(3)
		if s.Fetched(start.Add(step.after), Rules{}, Response{End: step.end, Records: last}, last); s.Failed != step.failed {
			t.Fatalf("%+v: state %+v", step, s)
		}
	}
}

func TestSteadyLagAdvancesCurrentAt(t *testing.T) {
	s, now := New(start, 0), start
	for at := range model.Offset(100) {
		now = now.Add(time.Second)
		s.Fetched(now, Rules{}, Response{SentAt: now, End: at + 4, Records: batch(t, at, "a")}, nil)
		s.Appended(at+1, now)
	}
	if age := now.Sub(s.CurrentAt); age < 3*time.Second || age > 6*time.Second {
		t.Errorf("a mirror that is always three seconds behind was current %v ago", age)
	}
}

func FuzzFetched(f *testing.F) {
	last := batch(f, 0, "abc")
	f.Add([]byte(slices.Concat(last, batch(f, 3, "d-f"))), int64(0), int64(6), true)
	f.Add([]byte(slices.Concat(formatZero(2, 'c'), formatZero(3, 'd'))), int64(2), int64(4), false)
	f.Fuzz(func(t *testing.T, fetched []byte, sourceStart, sourceEnd int64, compacted bool) {
		s := New(start, 0)
		s.Connect(3)
		end, r := s.End, Response{Start: model.Offset(sourceStart), End: model.Offset(sourceEnd), Records: fetched}
		for b := range mirror.Batches(s.Fetched(start, Rules{Compacted: compacted}, r, last)) {
			if b.BaseOffset() < end || b.CRC() != b.ComputeCRC() || s.Error != "" {
				t.Fatalf("appends the batch at %d after %d, state %+v", b.BaseOffset(), end, s)
			}
			end = b.End()
		}
	})
}
