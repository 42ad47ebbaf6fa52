package nodehealth

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func TestFencingIsEarlyUntilTheSessionExpires(t *testing.T) {
	for _, changesController := range []bool{false, true} {
		w := newWorld(t, "abc")
		w.machines[1].isSilent = true
		expires := w.now.Add(sessionTimeout)
		if w.expect(3*time.Second, "1:down"); changesController {
			w.newTerm()
			expires = w.now.Add(sessionTimeout)
		}
		if w.run(expires.Sub(w.now) - PingInterval); !w.broker(1).FencedEarly || !w.Deadline(w.now).Equal(expires) {
			t.Errorf("before the expiry: %+v, due in %v", w.broker(1), w.Deadline(w.now).Sub(w.now))
		}
		if w.run(PingInterval); w.broker(1).FencedEarly {
			t.Error("the wait outlasts the session")
		}
		if w.run(time.Minute); w.verdicts != 2 || w.Deadline(w.now).Before(w.now) {
			t.Errorf("%d verdicts, due in %v", w.verdicts, w.Deadline(w.now).Sub(w.now))
		}
	}
}

func TestEachFaultGetsItsOwnSessionTimeout(t *testing.T) {
	w := newWorld(t, "abc")
	f := func(name string, after time.Duration, isHung, hasLasted bool, cutFrom ...model.NodeID) {
		t.Helper()
		for range after / PingInterval {
			w.run(PingInterval)
			w.Track(w.tracker.Image(), w.now)
		}
		if h := w.Condition(2); h.IsHung != isHung || h.HasLasted != hasLasted || !slices.Equal(h.CutFrom, cutFrom) {
			t.Errorf("%s: %+v", name, h)
		}
	}
	f("healthy", time.Minute, false, false)
	w.machines[1].blocks[2], w.machines[2].blocks[1] = true, true
	f("cut", 8*time.Second, false, false, 1)
	f("cut for long", 2*time.Second, false, true, 1)
	w.machines[2].isHung = true
	f("hung too", 8*time.Second, true, false)
	f("hung for long", 2*time.Second, true, true)
	w.machines[2].isHung = false
	f("no longer hung", PingInterval, false, false, 1)
}

func TestNewControllerUsesRelayedLags(t *testing.T) {
	w := newWorld(t, "abc")
	w.machines[2].report.Lags = []wire.BrokerHeartbeatRequestFollowerLag{{LeaderID: 1, FollowerID: 0, LagMs: 1000, Partitions: &wire.BrokerHeartbeatRequestLagPartitions{Keys: []int32{7}}}, {LeaderID: 2, LagMs: 5000}}
	if w.run(time.Second); len(w.Lags(1, 7)) > 0 {
		t.Error("the leader's own report does not take precedence")
	}
	w.machines[1].isSilent = true
	w.newTerm()
	if w.run(3 * PingInterval); w.Lags(1, 7)[0] != time.Second || len(w.Lags(1, 8)) > 0 || !w.IsSilent(1, w.now) || w.IsSilent(2, w.now) {
		t.Errorf("got %v and %v", w.Lags(1, 7), w.Lags(1, 8))
	}
}
