package metadata

import (
	"testing"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Difference lists what exists in only one of the two images or differs between them, and nothing else.
func TestImageDifferenceListsOnlyChanges(t *testing.T) {
	topic := func(name string) Record {
		m := wire.NewTopicRecord()
		m.Name, m.TopicID = name, model.TopicID{name[0]}
		return Record{Message: m}
	}
	config := func(name, value string) Record {
		return Record{Message: ConfigRecord(Resource{ResourceTopic, name}, "retention.ms", &value)}
	}
	tracker := NewTracker(Empty())
	apply := func(records ...Record) *Image {
		t.Helper()
		if _, err := tracker.Apply(tracker.Image().End(), records); err != nil {
			t.Fatal(err)
		}
		return tracker.Image()
	}
	from := apply(topic("a"), topic("b"), config("a", "1"), config("b", "1"))
	gone := wire.NewRemoveTopicRecord()
	gone.TopicID = model.TopicID{'a'}
	to := apply(Record{Message: gone}, topic("c"), config("c", "1"))
	d := Difference(from, to)
	if len(d.Topics) != 2 || d.Topics[0] != (model.TopicID{'a'}) || d.Topics[1] != (model.TopicID{'c'}) || d.From != from {
		t.Errorf("topics %v", d.Topics)
	}
	if len(d.Configs) != 2 || d.Configs[0].Name != "a" || d.Configs[1].Name != "c" {
		t.Errorf("configs %v", d.Configs)
	}
	if d := Difference(to, to); len(d.Topics)+len(d.Configs) != 0 {
		t.Errorf("difference between an image and itself: %v", d)
	}
}
