package metadata

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func FuzzKeptTopic(f *testing.F) {
	topic := &Topic{Name: "a", ID: model.TopicID{1}, Partitions: []*Partition{{Replicas: []model.NodeID{1}}}}
	records, err := Empty().KeepRecords(topic, time.Time{}, time.Time{})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(*records[0].Message.(*wire.ConfigRecord).Value)
	f.Add("AQkA !")
	f.Fuzz(func(t *testing.T, stored string) {
		k := KeptTopic{ID: topic.ID, Name: "a", values: map[string]string{recordsKey + "0": stored}}
		if image, err := k.Image(); err == nil && image.TopicByID(k.ID) == nil {
			t.Error("the image lacks the topic")
		}
	})
}
