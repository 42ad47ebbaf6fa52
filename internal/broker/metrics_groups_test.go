package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/node/metrics"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/wire"
)

// commitAt commits an offset of partition 0 of a topic for a group.
func (w *fixture) commitAt(group, topic string, offset int64) {
	w.t.Helper()
	req := wire.NewOffsetCommitRequest()
	req.GroupID, req.GenerationIDOrMemberEpoch = group, -1
	req.Topics = []wire.OffsetCommitRequestTopic{{Name: topic, Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: offset, CommittedLeaderEpoch: -1}}}}
	r := roundTripVersion[*wire.OffsetCommitResponse](w.mainClient(), req, 8)
	if code := r.Topics[0].Partitions[0].ErrorCode; code != 0 {
		w.t.Fatalf("commit: %v", wire.ErrorCode(code))
	}
}

// Consumer lag is reported in records, and as the age of the first unread record.
func TestGroupLag(t *testing.T) {
	withBroker(t, []string{"offsets.topic.num.partitions=3"}, func(w *fixture) {
		w.createTopic("t")
		w.awaitCoordinator(groupCoordinator, "g")
		w.produceValues("t", "a", "b")
		time.Sleep(time.Hour)
		w.produceValues("t", "c", "d")
		time.Sleep(time.Minute)
		f := func(offset int64, records, seconds string) {
			t.Helper()
			w.commitAt("g", "t", offset)
			_, page := httpGet(t, w.b, "/metrics")
			for _, want := range []string{`lag_records{group="g",topic="t"} ` + records, `lag_seconds{group="g",topic="t"} ` + seconds, "lags_hidden 0"} {
				if !strings.Contains(page, "\nbarnabas_group_"+want) {
					t.Errorf("at %d there is no %s", offset, want)
				}
			}
		}
		f(0, "4\n", "366")
		f(2, "2\n", "6")
		f(4, "0\n", "0\n")
	})
}

// Clients can create any number of groups, so /metrics reports only the groups with the most lag.
func TestGroupLagIsBounded(t *testing.T) {
	withBroker(t, []string{"offsets.topic.num.partitions=1"}, func(w *fixture) {
		w.createTopic("t")
		w.awaitCoordinator(groupCoordinator, "g")
		w.produceValues("t", "a")
		for i := range metrics.MaxLagSeries + 2 {
			w.commitAt(fmt.Sprint("g", i), "t", int64(min(i, 1)))
		}
		_, page := httpGet(t, w.b, "/metrics")
		if n := strings.Count(page, "\nbarnabas_group_lag_records{"); n != metrics.MaxLagSeries {
			t.Errorf("%d series", n)
		}
		for _, want := range []string{`lag_records{group="g0",topic="t"} 1`, "lags_hidden 2"} {
			if !strings.Contains(page, "\nbarnabas_group_"+want+"\n") {
				t.Errorf("no %s", want)
			}
		}
	})
}

// A transaction marker counts as lag in records, as in Kafka, but not as lag in seconds.
func TestTransactionMarkersAddNoTimeLag(t *testing.T) {
	withBroker(t, nil, func(w *fixture) {
		w.createTopic("t")
		w.awaitCoordinator(groupCoordinator, "g")
		marker := partition.Marker{ProducerID: 1, Committed: true}
		if _, err := w.partition("t", 0).AppendMarker(marker, time.Now()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.commitAt("g", "t", 0)
		if _, page := httpGet(t, w.b, "/metrics"); !strings.Contains(page, `lag_records{group="g",topic="t"} 1`) || !strings.Contains(page, `lag_seconds{group="g",topic="t"} 0`) {
			t.Error("a transaction marker counts as an unread record")
		}
	})
}
