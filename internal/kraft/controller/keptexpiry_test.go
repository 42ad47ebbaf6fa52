package controller

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

func TestExpiryLooksOnlyAtTheTopicsThatAreDue(t *testing.T) {
	allocationsWith := func(kept int) float64 {
		var all []metadata.Record
		for i := range kept { // The ids are in another order than the deadlines.
			topic := &metadata.Topic{Name: "t", ID: model.TopicID{byte(-i), byte(i >> 8), 1}}
			records, err := metadata.Empty().KeepRecords(topic, time.Unix(0, 0), time.Unix(int64(i), 0))
			if all = append(all, records...); err != nil {
				t.Fatal(err)
			}
		}
		image, err := metadata.FromSnapshot(1, all)
		if err != nil {
			t.Fatal(err)
		}
		return testing.AllocsPerRun(3, func() {
			if _, expired := ExpiredTopics(image, time.Unix(2, 0)); len(expired) != 3 {
				t.Errorf("%d of %d topics have expired", len(expired), kept)
			}
		})
	}
	if few, many := allocationsWith(10), allocationsWith(1000); many > 2*few {
		t.Errorf("%v allocations, but %v with few topics", many, few)
	}
}
