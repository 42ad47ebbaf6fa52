package group

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
)

// newSteppingFixture returns a fixture on a single node, and a function that steps that node's wall clock.
func newSteppingFixture(t *testing.T) (s *fixture, step func(time.Duration)) {
	s = newStrictFixture(t, Options{})
	agreement, began, ahead := clustertime.NewAgreement(1, s.now), s.now, time.Duration(0)
	s.Machine.opts.Clock = func() clustertime.Times { return agreement.Update(s.now.Sub(began), s.now.Add(ahead), nil).Times }
	return s, func(by time.Duration) {
		ahead += by
		s.Machine.opts.Clock()
	}
}

// A clock that jumps ahead by years and is corrected within an hour expires no offsets. After that hour the new
// time applies.
func TestOffsetsSurviveClockJump(t *testing.T) {
	s, step := newSteppingFixture(t)
	s.call(9, commitRequest("g", 3, ""))
	f := func(where string, kept bool) {
		t.Helper()
		if got := s.groups["g"] != nil; got != kept {
			t.Errorf("%s: the group is there: %v", where, got)
		}
	}
	const years = 10 * 365 * 24 * time.Hour
	s.wait(time.Minute)
	step(years)
	s.wait(50 * time.Minute)
	f("a wrong clock", true)
	s.call(9, commitRequest("meanwhile", 1, ""))
	step(-years)
	s.wait(48 * time.Hour)
	f("a clock set right", true)
	s.wait(time.Minute)
	step(years)
	s.wait(50 * time.Minute)
	f("wrong again", true)
	s.wait(30 * time.Minute)
	f("after the new time has taken effect", false)
	if s.groups["meanwhile"] == nil {
		t.Error("what was committed by the new clock is gone")
	}
}

// Setting the clock back does not delay the next assignment.
func TestAssignmentAfterClockIsSetBack(t *testing.T) {
	s, step := newSteppingFixture(t)
	join := func(id string) {
		q := heartbeatRequest("g", id, joinEpoch)
		q.SubscribedTopicNames = []string{"t"}
		s.call(1, q)
	}
	join("a")
	s.wait(2 * time.Second)
	step(-10_000 * time.Hour)
	join("b")
	if c := s.groups["g"].consumer; c.assignmentEpoch != c.epoch || len(c.targets["b"]) == 0 {
		t.Errorf("assigned in epoch %d of %d: %v", c.assignmentEpoch, c.epoch, c.targets)
	}
}

// Session timeouts use elapsed time, not the wall clock.
func TestSessionsIgnoreClockJumps(t *testing.T) {
	s, step := newSteppingFixture(t)
	q := heartbeatRequest("g", "m", joinEpoch)
	q.SubscribedTopicNames = []string{"t"}
	s.call(1, q)
	for _, by := range []time.Duration{10_000 * time.Hour, -20_000 * time.Hour} {
		s.wait(40 * time.Second)
		step(by)
		s.wait(3 * time.Second)
		if s.groups["g"].consumer.members["m"] == nil {
			t.Fatalf("a clock set by %v ends the session", by)
		}
		s.call(1, heartbeatRequest("g", "m", s.groups["g"].consumer.members["m"].epoch))
	}
	s.wait(50 * time.Second)
	if n := len(s.groups["g"].consumer.members); n > 0 {
		t.Errorf("%d members outlived their session timeout", n)
	}
}
