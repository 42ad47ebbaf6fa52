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

// createOn makes a topic of one partition on some nodes, the first of which leads.
func (w *world) createOn(name string, nodes ...int32) {
	w.t.Helper()
	w.ids[name]++
	topic, p := wire.NewTopicRecord(), wire.NewPartitionRecord()
	topic.Name, topic.TopicID = name, w.id(name)
	p.TopicID, p.PartitionID, p.Leader, p.LeaderEpoch, p.Replicas, p.Isr = w.id(name), 0, nodes[0], 0, nodes, nodes
	w.apply(metadata.Record{Message: topic}, metadata.Record{Message: p, Version: metadata.PartitionRecordVersion})
}

// alter changes the partition of a topic.
func (w *world) alter(name string, how func(*wire.PartitionChangeRecord)) {
	w.t.Helper()
	m := wire.NewPartitionChangeRecord()
	m.TopicID, m.PartitionID = w.id(name), 0
	how(m)
	w.apply(metadata.Record{Message: m})
}

// A replica comes when the cluster gives this node one, leads when it should, goes when
// it is taken away, and begins anew when it comes again.
func TestReplicasComeAndGo(t *testing.T) {
	w := newWorld(t, vfs.NewMem())
	w.start()
	w.createOn("x", 2, 3)
	x := model.Partition{Topic: "x"}
	if _, err := w.Partition(x); !errors.Is(err, ErrUnknown) || len(w.files("/a/x-0")) > 0 {
		t.Fatalf("a partition of others: %v", err)
	}
	for range 2 {
		w.alter("x", func(m *wire.PartitionChangeRecord) { m.Replicas, m.AddingReplicas = []int32{2, 3, 1}, []int32{1} })
		p := w.part("x", 0)
		if _, leader := p.Epoch(); leader != 2 || p.Log().End() != 0 {
			t.Fatalf("node %d leads, the log ends at %d", leader, p.Log().End())
		}
		w.alter("x", func(m *wire.PartitionChangeRecord) { m.Leader, m.Isr, m.Replicas = 1, []int32{1}, []int32{1} })
		w.mustAppend("x", 0, 100, 1)
		w.alter("x", func(m *wire.PartitionChangeRecord) { m.Leader, m.Isr, m.Replicas = 2, []int32{2}, []int32{2, 3} })
		if _, err := w.Partition(x); !errors.Is(err, ErrUnknown) {
			t.Fatalf("taken away: %v", err)
		}
		if err := p.Err(); err == nil {
			t.Error("it goes on")
		}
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

// A replica whose directory is gone is offline for as long as somebody may believe that
// it has the records, and then copies them.
func TestGoneReplicaOfSeveral(t *testing.T) {
	mem := vfs.NewMem()
	w := newWorld(t, mem)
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
		t.Fatalf("in sync, and gone: %v", err)
	}
	w.alter("x", func(m *wire.PartitionChangeRecord) { m.Isr, m.EligibleLeaderReplicas = []int32{2}, []int32{1} })
	if _, err := w.Partition(x); !errors.Is(err, ErrMissing) {
		t.Fatalf("eligible, and gone: %v", err)
	}
	w.alter("x", func(m *wire.PartitionChangeRecord) {
		m.EligibleLeaderReplicas, m.LastKnownElr, m.Leader = []int32{}, []int32{1}, int32(model.NoNode)
	})
	if _, err := w.Partition(x); !errors.Is(err, ErrMissing) {
		t.Fatalf("the last that led, and gone: %v", err)
	}
	w.alter("x", func(m *wire.PartitionChangeRecord) { m.Leader = 2 })
	if end := w.part("x", 0).Log().End(); end != 0 {
		t.Errorf("it begins at %d", end)
	}
}

// Plans count until they are carried out, whatever else is published meanwhile.
func TestPlansOutliveImages(t *testing.T) {
	w := newWorld(t, vfs.NewMem())
	w.paths = []string{"/a", "/b"}
	w.start()
	first := w.Place(model.Partition{Topic: "x"})
	w.createOn("other", 2)
	if w.Place(model.Partition{Topic: "x", Index: 1}) == first {
		t.Error("both in one directory")
	}
}
