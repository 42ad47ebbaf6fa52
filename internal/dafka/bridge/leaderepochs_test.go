package bridge

import (
	"fmt"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// leaderWith returns the leader of a published partition that has replicated the given batches.
func leaderWith(t *testing.T, batches ...record.Batch) *meshPartition {
	x := newCluster(t).open("/x-0", model.Partition{Topic: "x"}, map[string]string{"durability": "os", "dafka.producers": "A"}) // This partition accepts offset gaps.
	lead := func(e model.Epoch) {
		x.Assign(isr.Assignment{Epoch: e, Leader: 1, ISR: []model.NodeID{1}, Replicas: []model.NodeID{1}})
	}
	for _, b := range batches {
		if _, err := x.Log().AppendAt(b); err != nil {
			t.Fatal(err)
		}
	}
	lead(9)
	if _, err := x.AppendNumbered(9, batch(t, record.BuilderOptions{BaseOffset: x.End()}, "last"), now); err != nil {
		t.Fatal(err)
	}
	return publishedBy(x, 9)
}

// epochsOf returns the epochs with which a partition's records are sent, and checks that lookups agree.
func epochsOf(t *testing.T, p *meshPartition) map[uint64]rfc46.Epoch {
	t.Helper()
	var s logReader
	all, h := map[uint64]rfc46.Epoch{}, p.holding()
	if _, err := s.read(p, h.Start, h.End, func(sequence uint64, _ []byte) bool {
		if all[sequence] = s.epochAt(sequence); p.epochAt(sequence) != all[sequence] {
			t.Errorf("%d is sent with %v, and found with %v", sequence, all[sequence], p.epochAt(sequence))
		}
		return true
	}); err != nil || uint64(len(all)) != h.End-h.Start {
		t.Fatal(len(all), err)
	}
	return all
}

// Whatever a replica has left of an epoch, it contradicts no other replica. Other records in the same leader epoch do.
func TestLeaderEpochsDifferOnlyForOtherRecords(t *testing.T) {
	// Epochs 1, 3 and 5 have two batches of two records each.
	at := func(base model.Offset, o record.BuilderOptions) record.Batch {
		o.BaseOffset, o.LeaderEpoch = base, model.Epoch(1+base/4*2)
		return batch(t, o, fmt.Sprint(base), fmt.Sprint(base+1))
	}
	var whole []record.Batch
	for base := model.Offset(0); base < 12; base += 2 {
		whole = append(whole, at(base, record.BuilderOptions{Producer: &record.Producer{ID: 7}}))
	}
	with := func(i, j int, others ...record.Batch) *meshPartition {
		return leaderWith(t, slices.Concat(whole[:i], others, whole[j:])...)
	}
	only := func(base, offset model.Offset, timestamp int64) record.Batch {
		b := record.NewBuilder(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.Epoch(1 + base/4*2)})
		if err := b.AddAt(record.Record{Offset: offset, Timestamp: timestamp}); err != nil {
			t.Fatal(err)
		}
		_, out, err := b.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	deleted := func(to model.Offset) *meshPartition {
		p := with(0, 0)
		if _, err := p.replica.DeleteRecords(to); err != nil {
			t.Fatal(err)
		}
		return p
	}
	want := epochsOf(t, with(0, 0))
	first := rfc46.LeaderEpochID(1, checksumOf(whole[0]))
	if e := (rfc46.Epoch{ID: rfc46.LeaderEpochID(3, checksumOf(whole[2])), Base: 4, Parent: first}); want[7] != e {
		t.Errorf("%v, want %v", want[7], e)
	}
	unnumbered := at(4, record.BuilderOptions{})
	unnumbered.SetLeaderEpoch(model.NoEpoch)
	for name, p := range map[string]*meshPartition{
		"first batch removed":   with(2, 3),
		"epoch removed":         with(2, 4),
		"first batch rewritten": with(2, 3, only(4, 5, now.UnixMilli())),
		"first batch emptied":   with(2, 3, record.AppendEmptied(nil, whole[2])),
		"placeholder":           with(1, 3, record.AppendEmptied(nil, only(2, 5, record.NoTimestamp))),
		"no epoch":              with(2, 3, unnumbered),
		"restored from backup":  with(2, 3, at(4, record.BuilderOptions{})),
		"deleted to an epoch":   deleted(4),
		"deleted to a batch":    deleted(6),
		"deleted in a batch":    deleted(5),
	} {
		got := epochsOf(t, p)
		for sequence, e := range got {
			if e.ID.Contradicts(want[sequence].ID) || e.Base > 0 && e.Parent.Contradicts(want[e.Base-1].ID) || sequence >= 8 && e.ID == 0 {
				t.Errorf("%s: %d has %v, elsewhere %v", name, sequence, e, want[sequence])
			}
		}
	}
	other := epochsOf(t, with(2, 3, batch(t, record.BuilderOptions{BaseOffset: 4, LeaderEpoch: 3}, "other", "records")))
	if !other[7].ID.Contradicts(want[7].ID) || other[7].Parent != first {
		t.Errorf("other records have %v, and the lost ones %v", other[7], want[7])
	}
}

func TestOnlyANodeWithAControllerIsThePublisher(t *testing.T) {
	c := newCluster(t)
	c.createTopic("t", 1, "dafka.publish", "true", "durability", "os")
	b := c.bridge()
	b.Publish(nil, c.image())
	p := b.currentTable().parts[0]
	if _, err := p.replica.Append(batch(t, record.BuilderOptions{}, "a"), true, now); err != nil {
		t.Fatal(err)
	}
	b.currentTable().loadTips(p)
	b.reader.updateHolding(p)
	for _, want := range []bool{true, false, true} {
		b.opts.HasController = func() bool { return want }
		m := b.reader.Machine
		m.Handle(&rfc46.Message{Kind: rfc46.GetHeads, Address: []byte("C")})
		m.ServeHeads(10)
		if d := m.Drain()[0].Detail; d.IsPublisher != want || b.publisher.detail().IsPublisher != want || len(d.Tips) != 1 {
			t.Errorf("with a controller %v: %+v and %+v", want, d, b.publisher.detail())
		}
	}
}
