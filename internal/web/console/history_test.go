package console

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

func TestHistoryKeepsAnHourAndAlignsNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var early, late History
		read := func() Traffic { return Traffic{Records: 5} }
		go early.RecordTraffic(t.Context(), read)
		go early.RecordLags(t.Context(), func(visit func(group, topic string, records int64)) {
			visit("readers", "letters", 1)
			visit("readers", "notes", 2)
			visit("readers", "classified", 4)
			visit("others", "letters", 8)
		})
		time.Sleep(2*time.Hour + 7*time.Second)
		go late.RecordTraffic(t.Context(), read)
		time.Sleep(10 * time.Minute)

		samples := mergeHistories(map[model.NodeID]map[int64]Traffic{1: early.traffic.all(), 2: late.traffic.all()}, sumTraffic)
		first, last := samples[0], samples[len(samples)-1]
		if last.Time-first.Time != time.Hour.Milliseconds() || first.Scope != "[1]" || last.Scope != "[1 2]" || last.Values["records"] != 10 {
			t.Errorf("%d samples from %v to %v", len(samples), first, last)
		}
		if lags := early.lagOf("readers", func(topic string) bool { return topic != "classified" }); len(lags) != 61 || lags[last.Time] != 3 {
			t.Errorf("lags: %v", lags)
		}
	})
}
