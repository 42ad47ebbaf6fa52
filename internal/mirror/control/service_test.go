package control

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// memoryQuorum commits each proposal at once.
type memoryQuorum struct{ image *metadata.Image }

func (q *memoryQuorum) Image() *metadata.Image { return q.image }

func (q *memoryQuorum) Propose(_ context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	records, err := decide(q.image)
	if err == nil {
		q.image, err = metadata.FromSnapshot(1, append(q.image.Snapshot(), records...))
	}
	return err
}

func (q *memoryQuorum) add(t *testing.T, records ...metadata.Record) {
	t.Helper()
	if err := q.Propose(t.Context(), func(*metadata.Image) ([]metadata.Record, error) { return records, nil }); err != nil {
		t.Fatal(err)
	}
}

func TestFeatureEndsWithTheLastMirroredTopic(t *testing.T) {
	q := &memoryQuorum{metadata.Empty()}
	s := New(t.Context(), Options{Quorum: q})
	topic := &metadata.MirrorTopic{Topic: &metadata.Topic{ID: model.TopicID{1}}, State: metadata.MirrorStopped}
	q.add(t, metadata.Record{Message: metadata.FeatureRecord(metadata.MirrorVersion, 1)})
	q.add(t, append(topic.Records(), metadata.Record{Message: &wire.TopicRecord{Name: "t", TopicID: topic.ID}})...)
	if s.disableUnusedFeature(); q.image.Feature(metadata.MirrorVersion) != 1 {
		t.Fatal("the feature is off, although a topic was mirrored")
	}
	q.add(t, metadata.Record{Message: &wire.RemoveTopicRecord{TopicID: topic.ID}})
	if s.disableUnusedFeature(); q.image.Feature(metadata.MirrorVersion) != 0 {
		t.Fatal("the feature stays on")
	}
}

func TestLongCredentialsAreReplacedWhole(t *testing.T) {
	q, def, op := &memoryQuorum{metadata.Empty()}, &metadata.Mirror{Name: "m"}, mirror.Create
	for _, want := range []metadata.MirrorCredentials{
		{Data: []byte(strings.Repeat("é", 100_000))},
		{Data: []byte(strings.Repeat("x", 24_000))},
		{KeyID: "A", Data: []byte(strings.Repeat("y", 50_000))},
		{KeyID: "B", Data: []byte("z")},
		{Data: []byte("{}")},
	} {
		records, err := definitionRecords(q.image, &mirror.Command{Op: op}, def, want)
		q.add(t, records...)
		if got := q.image.MirrorCredentials(def); err != nil || got.KeyID != want.KeyID || string(got.Data) != string(want.Data) {
			t.Fatalf("stored %d bytes, read %d, %v", len(want.Data), len(got.Data), err)
		}
		op = mirror.Update
	}
	if left := q.image.Config(def.Resource()); len(left) != 2 {
		t.Errorf("the mirror has %d values, want its definition and one part", len(left))
	}
}

func TestOlderNodePreventsAMirror(t *testing.T) {
	q := &memoryQuorum{metadata.Empty()}
	q.add(t, metadata.Record{Message: &wire.RegisterBrokerRecord{BrokerID: 7}, Version: metadata.RegisterBrokerVersion})
	_, err := definitionRecords(q.image, &mirror.Command{Op: mirror.Create}, &metadata.Mirror{Name: "m"}, metadata.MirrorCredentials{})
	if !strings.Contains(fmt.Sprint(err), "node 7") {
		t.Fatalf("got %v, want an error that names node 7", err)
	}
}
