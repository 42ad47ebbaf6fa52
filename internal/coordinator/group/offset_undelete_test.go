package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Whichever of the changes a coordinator misses, the offsets follow their topics.
func TestOffsetsFollowUndeletedTopics(t *testing.T) {
	for missed := range 1 << 4 {
		s, step := newFixture(Options{}), 0
		change := func(records []metadata.Record, more ...wire.MetadataRecord) {
			for _, r := range records {
				more = append(more, r.Message)
			}
			if d := s.cluster.apply(more...); missed>>step&1 == 0 {
				s.publishMetadata(d)
			} else {
				s.load(s.log)
			}
			step++
		}
		expect := func(want string) {
			t.Helper()
			fetch := func() *wire.OffsetFetchResponse {
				return s.call(7, &wire.OffsetFetchRequest{GroupID: "g"}).(*wire.OffsetFetchResponse)
			}
			if fetch().ErrorCode == int16(wire.CoordinatorLoadInProgress) {
				s.wait(time.Millisecond)
			}
			got := ""
			for _, topic := range fetch().Topics {
				got += fmt.Sprint(topic.Name, "=", topic.Partitions[0].CommittedOffset)
			}
			if got != want {
				t.Errorf("missing %04b, after change %d: got %q, want %q", missed, step, got, want)
			}
		}
		commitAndDelete := func(offset int64) model.TopicID {
			s.publishMetadata(s.cluster.grow("orders", 1))
			q := wire.NewOffsetCommitRequest()
			x := wire.Extend(&q.Topics)
			q.GroupID, x.Name, wire.Extend(&x.Partitions).CommittedOffset = "g", "orders", offset
			s.call(8, q)
			topic := s.cluster.image().Topic("orders")
			records, err := s.cluster.image().KeepRecords(topic, s.now, s.now)
			if err != nil {
				t.Fatal(err)
			}
			change(records, &wire.RemoveTopicRecord{TopicID: topic.ID})
			return topic.ID
		}
		first := commitAndDelete(7)
		expect("")
		second, successor := commitAndDelete(1), model.TopicID{9}
		change(s.cluster.image().SuccessionRecords(metadata.Origin{ID: first}, successor), &wire.TopicRecord{Name: "orders", TopicID: successor})
		expect("orders=7")
		change(s.cluster.image().PurgeRecords(second))
		if expect("orders=7"); len(s.groups["g"].offsets) != 1 {
			t.Errorf("missing %04b: the group has offsets for %v", missed, s.groups["g"].offsets.topics())
		}
	}
}

// Each test of a suite has its own topic and group.
func TestDeletingATopicCostsTheSameWithManyKept(t *testing.T) {
	s, n := newFixture(Options{}), 0
	useAndDelete := func() {
		n++
		name := fmt.Sprint("t", n)
		s.publishMetadata(s.cluster.grow(name, 1))
		q := wire.NewOffsetCommitRequest()
		x := wire.Extend(&q.Topics)
		q.GroupID, x.Name, wire.Extend(&x.Partitions).CommittedOffset = name, name, 1
		s.call(8, q)
		topic := s.cluster.image().Topic(name)
		records, err := s.cluster.image().KeepRecords(topic, s.now, s.now)
		all := []wire.MetadataRecord{&wire.RemoveTopicRecord{TopicID: topic.ID}}
		for _, r := range records {
			all = append(all, r.Message)
		}
		if s.publishMetadata(s.cluster.apply(all...)); err != nil || s.groups[name].offsets[KeptName(topic.ID)] == nil {
			t.Fatalf("the offset of %s is not kept: %v", name, err)
		}
	}
	few := testing.AllocsPerRun(5, useAndDelete)
	for n < 200 {
		useAndDelete()
	}
	if many := testing.AllocsPerRun(5, useAndDelete); many > 2*few {
		t.Errorf("%v allocations, but %v at first", many, few)
	}
}
