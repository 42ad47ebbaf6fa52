package replicas

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// createOn creates a topic with one partition on the given nodes. The first is the leader.
func (w *fixture) createOn(name string, nodes ...int32) {
	w.t.Helper()
	w.ids[name]++
	topic, p := wire.NewTopicRecord(), wire.NewPartitionRecord()
	topic.Name, topic.TopicID = name, w.id(name)
	p.TopicID, p.PartitionID, p.Leader, p.LeaderEpoch, p.Replicas, p.Isr = w.id(name), 0, nodes[0], 0, nodes, nodes
	w.apply(metadata.Record{Message: topic}, metadata.Record{Message: p, Version: metadata.PartitionRecordVersion})
}

// changePartition changes the partition of a topic.
func (w *fixture) changePartition(name string, how func(*wire.PartitionChangeRecord)) {
	w.t.Helper()
	m := wire.NewPartitionChangeRecord()
	m.TopicID, m.PartitionID = w.id(name), 0
	how(m)
	w.apply(metadata.Record{Message: m})
}

// A replica is created when it is assigned to this broker, leads when elected, is removed when it is reassigned
// away, and starts empty when it is assigned again.
func TestReplicasFollowReassignments(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.withLeaderAt(new(int64(1)))
	w.start()
	w.createOn("x", 2, 3)
	x := model.Partition{Topic: "x"}
	if _, err := w.Partition(x); !errors.Is(err, ErrUnknown) || len(w.files("/a/x-0")) > 0 {
		t.Fatalf("a partition assigned to other brokers: %v", err)
	}
	for range 2 {
		w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Replicas, m.AddingReplicas = []int32{2, 3, 1}, []int32{1} })
		p := w.mustPartition("x", 0)
		if _, leader := p.Epoch(); leader != 2 || p.Log().End() != 0 {
			t.Fatalf("node %d leads, the log ends at %d", leader, p.Log().End())
		}
		w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader, m.Isr, m.Replicas = 1, []int32{1}, []int32{1} })
		w.mustAppend("x", 0, 100, 1)
		w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader, m.Isr, m.Replicas = 2, []int32{2}, []int32{2, 3} })
		if _, err := w.Partition(x); !errors.Is(err, ErrUnknown) {
			t.Fatalf("after reassignment away: %v", err)
		}
		if err := p.Err(); err == nil {
			t.Error("the removed replica is still usable")
		}
		w.strays.Review(t.Context())
	}
	deleted := 0
	for _, name := range w.files("/a") {
		if strings.HasPrefix(name, "x-0.") && strings.HasSuffix(name, "-delete") {
			deleted++
		}
	}
	if deleted != 2 || slices.Contains(w.files("/a"), "x-0") {
		t.Errorf("left in the directory: %v", w.files("/a"))
	}
}

// A replica whose directory is missing stays offline while the controller may assume that it has the records. Once
// it is in neither the ISR nor the ELR, it is re-replicated.
func TestMissingReplicaIsRebuiltOnlyOutsideISRAndELR(t *testing.T) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.start()
	w.createOn("x", 2, 1)
	w.create("own", 1)
	w.ok(w.Close(0))
	w.Replicas = nil
	for _, name := range w.files("/a/x-0") {
		w.ok(mem.Remove("/a/x-0/" + name))
	}
	w.ok(mem.Remove("/a/x-0"))
	w.start()
	x := model.Partition{Topic: "x"}
	if _, err := w.Partition(x); !errors.Is(err, ErrMissing) {
		t.Fatalf("missing replica in the ISR: %v", err)
	}
	w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Isr, m.EligibleLeaderReplicas = []int32{2}, []int32{1} })
	if _, err := w.Partition(x); !errors.Is(err, ErrMissing) {
		t.Fatalf("missing replica in the ELR: %v", err)
	}
	w.changePartition("x", func(m *wire.PartitionChangeRecord) {
		m.EligibleLeaderReplicas, m.LastKnownElr, m.Leader = []int32{}, []int32{1}, int32(model.NoNode)
	})
	if _, err := w.Partition(x); !errors.Is(err, ErrMissing) {
		t.Fatalf("missing replica that was the last leader: %v", err)
	}
	w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader = 2 })
	if end := w.mustPartition("x", 0).Log().End(); end != 0 {
		t.Errorf("it begins at %d", end)
	}
}

// A planned placement counts until the partition is created, whatever other metadata is published meanwhile.
func TestPlannedPlacementsSurviveNewImages(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.paths = []string{"/a", "/b"}
	w.start()
	first := w.Place(model.Partition{Topic: "x"})
	w.createOn("other", 2)
	if w.Place(model.Partition{Topic: "x", Index: 1}) == first {
		t.Error("both in one directory")
	}
}
