package strays

import (
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

type healthyDir struct {
	Dir
	data *datadir.Dir
}

func (d healthyDir) Data() *datadir.Dir { return d.data }
func (healthyDir) Failure() error       { return nil }

func TestSupersededLogIsNotRestored(t *testing.T) {
	const older, newer = "t-0.01-stray", "t-0.02-stray"
	fs := vfs.NewMem()
	data, err := datadir.Open(fs, "/a", datadir.Identity{Node: 1}, rand.Reader)
	if err == nil {
		err = errors.Join(fs.MkdirAll(data.LogPath(older)), fs.MkdirAll(data.LogPath(newer)), data.MarkSuperseded(older))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	table := NewTable(Options{Image: metadata.Empty})
	topic := model.TopicID{1}
	for _, name := range []string{older, newer} {
		s := &stray{strayKey: strayKey{topic: topic}, dir: healthyDir{data: data}, name: name, turn: make(chan struct{}, 1)}
		table.mu.logs[s.strayKey] = append(table.mu.logs[s.strayKey], s)
	}
	if claims := table.Claim(topic, 0); len(claims) != 1 || claims[0].Name != newer {
		t.Errorf("got %+v", claims)
	}
}

// The log is empty, so it would count as redundant. But without it, the node's replica would count as missing.
func TestLogOfAnUndeletedTopicIsKeptUntilItIsAdopted(t *testing.T) {
	deleted, undeleted, tracker := model.TopicID{1}, model.TopicID{2}, metadata.NewTracker(metadata.Empty())
	records := append(tracker.Image().SuccessionRecords(metadata.Origin{ID: deleted}, undeleted),
		metadata.Record{Message: &wire.TopicRecord{Name: "t", TopicID: undeleted}},
		metadata.Record{Message: &wire.PartitionRecord{TopicID: undeleted, Leader: 2, Replicas: []int32{1, 2}, Isr: []int32{2}}})
	if _, err := tracker.Apply(tracker.Image().End(), records); err != nil {
		t.Fatal(err)
	}
	f := func(self model.NodeID, topic model.TopicID, replica error, want string) {
		t.Helper()
		table := NewTable(Options{
			Self: self, Now: time.Now, TopicConfig: func(*metadata.Image, string) (*config.Topic, error) { return new(config.Topic), nil },
			Replica: func(model.TopicID, model.Partition) (*partition.Partition, error) { return nil, replica },
		})
		s := &stray{strayKey: strayKey{topic: topic}}
		s.review.proof = NewProof(topic, 0, &Contents{lastEpoch: model.NoEpoch})
		if got := table.reasonToKeep(tracker.Image(), s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(1, deleted, partition.ErrOffline, KeptForReplicas)
	f(1, deleted, nil, "")
	f(3, deleted, partition.ErrOffline, "")
	f(1, undeleted, partition.ErrOffline, "")
}
