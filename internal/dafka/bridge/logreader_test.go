package bridge

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// published is a published partition and the records that mesh consumers must see.
type published struct {
	*testCluster
	part *meshPartition
	want []string // The expected contents, indexed by sequence number.
}

func publishedBy(replica *partition.Partition, epoch model.Epoch) *meshPartition {
	return newMeshPartition(mapping{replica: replica, epoch: epoch, published: true}, metadata.DafkaHistory{})
}

func newPublished(t *testing.T) *published {
	c := newCluster(t)
	x := c.open("/x-0", model.Partition{Topic: "x"}, map[string]string{"durability": "os", "segment.bytes": "1048576"})
	return &published{c, publishedBy(x, 1), nil}
}

func (p *published) plain(codec record.Codec, values ...string) {
	p.Helper()
	if _, err := p.part.replica.Append(batch(p.T, record.BuilderOptions{Codec: codec}, values...), true, now); err != nil {
		p.Fatal(err)
	}
	p.want = append(p.want, values...)
}

// transaction appends a transactional batch, whose outcome is decided later.
func (p *published) transaction(id model.ProducerID, sequence int32, values ...string) {
	p.Helper()
	pr := &record.Producer{ID: id, Sequence: sequence}
	b := batch(p.T, record.BuilderOptions{Producer: pr, Transactional: true}, values...)
	if _, err := p.part.replica.Append(b, true, now); err != nil {
		p.Fatal(err)
	}
	p.want = append(p.want, values...)
}

func (p *published) end(id model.ProducerID, committed bool) {
	p.Helper()
	if _, err := p.part.replica.AppendMarker(partition.Marker{ProducerID: id, Committed: committed}, now); err != nil {
		p.Fatal(err)
	}
	p.want = append(p.want, "")
}

// read returns the records with sequence numbers from from up to to.
func (p *published) read(s *logReader, from, to int) (got []string) {
	p.Helper()
	for from < to {
		was := from
		gapEnd, err := s.read(p.part, uint64(from), uint64(to), func(sequence uint64, content []byte) bool {
			if sequence != uint64(from) {
				p.Fatalf("sequence %d, want %d", sequence, from)
			}
			got = append(got, string(content))
			from++
			return true
		})
		if gapEnd != 0 || err != nil {
			p.Fatalf("at %d: hole %d, %v", from, gapEnd, err)
		}
		if from == was {
			return got
		}
	}
	return got
}

// Mesh consumers see a published partition without gaps, and no records of open or aborted transactions.
func TestPublishedPartitionIsReadWithoutGaps(t *testing.T) {
	for seed := range uint64(12) {
		p := newPublished(t)
		r := rand.New(rand.NewPCG(seed, 1))
		open := map[model.ProducerID][]int{} // The sequences written by each open transaction.
		wrote := map[model.ProducerID]int32{}
		for i := range 200 {
			id := model.ProducerID(1 + r.IntN(3))
			values := make([]string, 1+r.IntN(4))
			for j := range values {
				values[j] = fmt.Sprintf("%d.%d%s", i, j, strings.Repeat("x", r.IntN(2)*r.IntN(9000)))
			}
			switch k := r.IntN(4); {
			case k == 0:
				p.plain(record.Codec(r.IntN(5)), values...)
			case k == 1 && len(open[id]) > 0:
				committed := r.IntN(2) == 0
				p.end(id, committed)
				for _, at := range open[id] {
					if !committed {
						p.want[at] = ""
					}
				}
				open[id] = nil
			default:
				for j := range values {
					open[id] = append(open[id], len(p.want)+j)
				}
				p.transaction(id, wrote[id], values...)
				wrote[id] += int32(len(values))
			}
		}
		stable := p.part.holding().End
		var s logReader
		for range 50 {
			from := r.IntN(len(p.want))
			to := from + r.IntN(len(p.want)+10-from)
			got, want := p.read(&s, from, to), p.want[min(from, int(stable)):min(to, int(stable))]
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, from %d to %d of %d: %d records, want %d", seed, from, to, stable, len(got), len(want))
			}
		}
	}
}

// Records that a Dafka producer has permanently lost are a gap, and those that retention deleted are out of range.
func TestStoredPartitionReportsGapsAndDeletions(t *testing.T) {
	c := newCluster(t)
	c.addProducers("letters", "A")
	b := c.bridge()
	b.Publish(nil, c.image())
	p := b.mu.table.parts[0]
	run := func(first uint64, contents ...string) rfc46.Run {
		r := rfc46.Run{Partition: p.Partition, First: first, FollowsExpired: first == 5}
		for _, s := range contents {
			r.Contents = append(r.Contents, []byte(s))
		}
		return r
	}
	if err := commit(t, b, run(5, "f", "g"), run(9, "j")); err != nil {
		t.Fatal(err)
	}
	expectGap := func() {
		t.Helper()
		if h := p.holding(); !slices.Equal(h.Gaps, rfc46.Span(7, 9)) {
			t.Errorf("the bridge offers %+v", h)
		}
	}
	expectGap()
	p = newMeshPartition(p.mapping, metadata.DafkaHistory{}) // Without a history, a new leader finds the gap when it reads.
	f := func(first, end uint64, want string, wantHole uint64, wantErr error) {
		t.Helper()
		var s logReader
		got := ""
		gapEnd, err := s.read(p, first, end, func(_ uint64, content []byte) bool { got += string(content); return true })
		if got != want || gapEnd != wantHole || !errors.Is(err, wantErr) {
			t.Errorf("from %d to %d: %q, hole %d, %v; want %q, %d, %v", first, end, got, gapEnd, err, want, wantHole, wantErr)
		}
	}
	f(5, 10, "fg", 0, nil)
	f(6, 7, "g", 0, nil)
	f(7, 10, "", 9, nil)
	expectGap()
	f(8, 9, "", 9, nil)
	f(9, 10, "j", 0, nil)
	f(10, 11, "", 0, nil)
	f(4, 6, "", 0, partition.ErrOutOfRange)
	if _, err := p.replica.DeleteRecords(6); err != nil {
		t.Fatal(err)
	}
	f(5, 10, "", 0, partition.ErrOutOfRange)
	f(6, 10, "g", 0, nil)
}

// Compacted records are sent as empty records, even if a read begins or ends among them.
func TestCompactedRecordsAreSentEmpty(t *testing.T) {
	c := newCluster(t)
	x := c.open("/x-0", model.Partition{Topic: "x"}, map[string]string{"durability": "os", "dafka.producers": "A"}) // This partition accepts records with offset gaps.
	p := &published{c, publishedBy(x, 1), nil}
	for _, first := range []model.Offset{2, 4, 7, 20} {
		p.want = append(p.want, make([]string, int(first)-len(p.want))...)
		p.want = append(p.want, fmt.Sprint(first), fmt.Sprint(first+1))
		if _, err := x.AppendNumbered(model.NoEpoch, batch(t, record.BuilderOptions{BaseOffset: first}, p.want[first:]...), now); err != nil {
			t.Fatal(err)
		}
	}
	h := p.part.holding()
	start, end := h.Start, h.End
	var s logReader
	for from := start; from < end; from++ {
		for to := from; to <= end; to++ {
			if got, want := p.read(&s, int(from), int(to)), p.want[from:to]; !slices.Equal(got, want) {
				t.Errorf("from %d to %d: %q, want %q", from, to, got, want)
			}
		}
	}
}

// Runs are committed exactly once when commit returns. A run that cannot be stored is rejected along with all
// later ones.
func TestRecordsAreAppendedExactlyOnce(t *testing.T) {
	c := newCluster(t)
	c.addProducers("letters", "A", "B")
	b := c.bridge()
	b.Publish(nil, c.image())
	a, other := b.mu.table.parts[0].Partition, b.mu.table.parts[1].Partition
	f := func(p rfc46.Partition, first uint64, n int, end uint64, rejected bool) {
		t.Helper()
		r := rfc46.Run{Partition: p, First: first}
		for i := range n {
			r.Contents = append(r.Contents, fmt.Appendf(nil, "%s %d", p.Address, first+uint64(i)))
		}
		err := commit(t, b, r)
		if got := b.mu.table.byPartition[p].replica.End(); uint64(got) != end || rejected != (err != nil) {
			t.Errorf("%d from %d: end %d, %v; want end %d, rejected %v", n, first, got, err, end, rejected)
		}
	}
	f(a, 0, 10, 10, false)
	f(a, 0, 5, 10, false) // After a crash, the records are already in the log.
	f(a, 8, 40_000, 40_008, false)
	f(other, 0, 1, 1, false)
	c.fs.SetCapacity(1)
	f(other, 1, 5000, 1, true)
	c.fs.SetCapacity(0)
	f(other, 1, 5000, 5001, false)

	next := uint64(0)
	var s logReader
	for next < 40_008 {
		was := next
		if _, err := s.read(b.mu.table.parts[0], next, 40_008, func(sequence uint64, content []byte) bool {
			if want := fmt.Sprintf("A %d", next); sequence != next || string(content) != want {
				t.Fatalf("%d: %q, want %q", sequence, content, want)
			}
			next++
			return true
		}); err != nil || next == was {
			t.Fatal(next, err)
		}
	}
	b.mu.table.parts[0].replica.Fail(errors.New("disk"))
	f(a, 40_008, 1, 40_008, true)
	f(other, 5001, 1, 5002, false)
	b.mu.table.byPartition[other].replica.Assign(isr.Assignment{Epoch: 3, Leader: 1, ISR: []model.NodeID{1}, Replicas: []model.NodeID{1}})
	f(other, 5010, 1, 5002, true) // The log may have been truncated since the run was formed.
}

func workOf(b *Bridge, runs []rfc46.Run) *bridgestate.Work {
	work := &bridgestate.Work{}
	for _, r := range runs {
		work.Appends = append(work.Appends, bridgestate.Append{Part: b.currentTable().byPartition[r.Partition].state, Run: r})
	}
	return work
}

// commit appends runs of one partition, and waits until they are committed.
func commit(t *testing.T, b *Bridge, runs ...rfc46.Run) error {
	at, committed := b.currentTable(), wake.NewSignal()
	p := at.byPartition[runs[0].Partition]
	s := b.writer.saver
	err := s.store(workOf(b, runs), nil)[p]
	for err == nil && len(s.requests) > 0 {
		_ = s.send(t.Context(), <-s.requests) // The outcome has the result.
		err = s.store(workOf(b, nil), nil)[p]
	}
	if err == nil && p.replica.AwaitCommitted(p.replica.End(), p.epoch, committed) {
		committed.Wait(t.Context())
	}
	return err
}
