package storelog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// harness is an in-memory data directory with a fake clock.
type harness struct {
	testing.TB
	mem  *vfs.Mem
	fs   vfs.FS
	now  time.Time
	o    Options
	logs *Logs
}

func newHarness(t testing.TB, o Options) *harness {
	h := &harness{TB: t, mem: vfs.NewMem(), now: time.UnixMilli(1_700_000_000_000), o: o}
	h.fs = h.mem
	h.open()
	return h
}

func (h *harness) open() {
	h.Helper()
	h.o.FS, h.o.Now = h.fs, func() time.Time { return h.now }
	l, err := Open("/store", h.o)
	if err != nil {
		h.Fatal(err)
	}
	h.logs = l
}

// restart closes the directory and opens it again.
func (h *harness) restart() {
	h.Helper()
	if err := h.logs.Close(); err != nil {
		h.Fatal(err)
	}
	h.open()
}

// reopenOn returns a harness on another disk.
func (h *harness) reopenOn(mem *vfs.Mem) *harness {
	h.Helper()
	n := &harness{TB: h.TB, mem: mem, fs: mem, now: h.now, o: h.o}
	n.open()
	return n
}

func part(topic, producer string) rfc46.Partition {
	return rfc46.Partition{Subject: topic, Address: producer}
}

func content(p rfc46.Partition, sequence uint64) string {
	text := fmt.Sprintf("%s %s %d ", p.Subject, p.Address, sequence)
	return text + strings.Repeat("x", int(sequence*7919%200))
}

func run(p rfc46.Partition, first uint64, n int) rfc46.Run {
	r := rfc46.Run{Partition: p, First: first}
	for i := range n {
		r.Contents = append(r.Contents, []byte(content(p, first+uint64(i))))
	}
	return r
}

// append appends runs that must be accepted.
func (h *harness) append(runs ...rfc46.Run) {
	h.Helper()
	if failed := h.logs.Append(runs); len(failed) > 0 {
		h.Fatal(failed)
	}
}

func (h *harness) find(p rfc46.Partition) *Partition {
	h.Helper()
	for _, it := range h.logs.Partitions() {
		if it.Partition == p {
			return it
		}
	}
	h.Fatalf("%v is not there", p)
	return nil
}

// contents returns a partition's sequences and checks the content of each.
func (h *harness) contents(p *Partition) (sequences []uint64) {
	h.Helper()
	holding, r := p.Holding(), h.logs.NewReader()
	for _, held := range holding.Held() {
		for next := held.From; next < held.To; {
			gapEnd, err := r.Read(p.Partition, next, held.To, func(value []byte, _ int64, _ rfc46.Epoch) bool {
				if string(value) != content(p.Partition, next) {
					h.Errorf("%v has %q at %d", p.Partition, value, next)
				}
				sequences, next = append(sequences, next), next+1
				return true
			})
			if next = max(next, gapEnd); err != nil {
				h.Fatal(err)
			}
		}
	}
	return sequences
}

// expect checks that a partition has exactly the records from start to end.
func (h *harness) expect(p rfc46.Partition, number int, start, end uint64) {
	h.Helper()
	it := h.find(p)
	if it.Number != number || it.Start() != start || it.End() != end {
		h.Errorf("%v is number %d, from %d to %d; want %d, %d, %d", p, it.Number, it.Start(), it.End(), number, start, end)
	}
	have := h.contents(it)
	if len(have) != int(end-start) {
		h.Errorf("%v has %d records, want %d", p, len(have), end-start)
	}
	for i, s := range have {
		if s != start+uint64(i) {
			h.Fatalf("%v has %d, want %d", p, s, start+uint64(i))
		}
	}
}
