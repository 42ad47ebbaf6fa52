package active

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

func TestDemotionsAreLogged(t *testing.T) {
	var out strings.Builder
	events := NewEventLog(1, slog.New(slog.NewTextHandler(&out, nil)), func() bool { return true })
	tracker := metadata.NewTracker(metadata.Empty())
	f := func(cause metadata.DemotionCause, want ...string) {
		t.Helper()
		out.Reset()
		m := &wire.RegisterBrokerRecord{BrokerID: 2, Demotion: metadata.Demotion{Cause: cause, Evidence: "it is slow", Count: 2}.Wire()}
		d, err := tracker.Apply(tracker.Image().End(), []metadata.Record{{Message: m}})
		if err != nil {
			t.Fatal(err)
		}
		events.Publish(d, tracker.Image())
		for _, w := range want {
			if !strings.Contains(out.String(), w) {
				t.Errorf("%v: want %q in:\n%s", cause, w, &out)
			}
		}
		if want == nil && out.Len() > 0 {
			t.Errorf("%v: logged %s", cause, &out)
		}
	}
	f(metadata.NotDemoted, "broker registered")
	f(metadata.SlowDisk, `WARN msg="node is degraded`, `node=2 cause=slow-disk evidence="it is slow"`)
	f(metadata.SlowDisk)
	f(metadata.Recovering, "node is recovering", "within=1m0s")
	f(metadata.Manual, "node is demoted")
	f(metadata.NotDemoted, "node is back", "broker is in sync")
}
