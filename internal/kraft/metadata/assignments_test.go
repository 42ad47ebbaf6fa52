package metadata

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/wire"
)

// Topics are created, reassigned and deleted at random. Every image keeps the counts that a scan of its partitions gives.
func TestAssignmentsCountTheTargetReplicas(t *testing.T) {
	rng, k := rand.New(rand.NewPCG(1, 1)), NewTracker(Empty())
	var images []*Image
	for range 500 {
		n := byte(1 + rng.IntN(4))
		var records []Record
		switch was := k.Image().TopicByID(id(n)); {
		case was == nil:
			records = []Record{topic(fmt.Sprint("t", n), n), partitionRecord(n, 0), partitionRecord(n, 1)}
		case rng.IntN(8) == 0:
			records = []Record{removeTopicRecord(n)}
		case rng.IntN(4) == 0:
			records = []Record{partitionRecord(n, int32(rng.IntN(len(was.Partitions)+1)))}
		default:
			records = []Record{partitionChange(n, int32(rng.IntN(2)), func(m *wire.PartitionChangeRecord) {
				m.Replicas = []int32{int32(rng.IntN(2)), int32(2 + rng.IntN(2))}
				m.RemovingReplicas = m.Replicas[:rng.IntN(2)]
			})}
		}
		if _, err := k.Apply(k.Image().End(), records); err != nil {
			t.Fatal(err)
		}
		images = append(images, k.Image())
	}
	restored, err := FromSnapshot(k.Image().End(), k.Image().Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for step, image := range append(images, restored) {
		want, got := map[string]int{}, map[string]int{}
		image.Topics("", func(t *Topic) bool {
			for _, p := range t.Partitions {
				want[fmt.Sprint(p.TargetReplicas())]++
			}
			return true
		})
		for replicas, partitions := range image.Assignments {
			got[fmt.Sprint(replicas)] = partitions
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("step %d: %s", step, diff)
		}
	}
}
