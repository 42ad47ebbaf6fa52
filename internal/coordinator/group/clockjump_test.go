package group

import (
	"testing"
	"time"
)

// A clock that jumps ahead by years and is corrected within an hour expires no offsets. After that hour the new
// time applies.
func TestOffsetsSurviveClockJump(t *testing.T) {
	s := newStrictFixture(t, Options{})
	s.call(9, commitRequest("g", 3, ""))
	f := func(where string, kept bool) {
		t.Helper()
		if got := s.groups["g"] != nil; got != kept {
			t.Errorf("%s: the group is there: %v", where, got)
		}
	}
	const years = 10 * 365 * 24 * time.Hour
	s.wait(time.Minute)
	s.now = s.now.Add(years)
	s.wait(50 * time.Minute)
	f("a wrong clock", true)
	s.call(9, commitRequest("meanwhile", 1, ""))
	s.now = s.now.Add(-years)
	s.wait(48 * time.Hour)
	f("a clock set right", true)
	s.wait(time.Minute)
	s.now = s.now.Add(years)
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
	s := newStrictFixture(t, Options{})
	join := func(id string) {
		q := heartbeatRequest("g", id, joinEpoch)
		q.SubscribedTopicNames = []string{"t"}
		s.call(1, q)
	}
	join("a")
	s.wait(2 * time.Second)
	s.now = s.now.Add(-10_000 * time.Hour)
	join("b")
	if c := s.groups["g"].consumer; c.assignmentEpoch != c.epoch || len(c.targets["b"]) == 0 {
		t.Errorf("assigned in epoch %d of %d: %v", c.assignmentEpoch, c.epoch, c.targets)
	}
}

// Session timeouts use elapsed time, not the wall clock.
func TestSessionsIgnoreClockJumps(t *testing.T) {
	s := newStrictFixture(t, Options{})
	q := heartbeatRequest("g", "m", joinEpoch)
	q.SubscribedTopicNames = []string{"t"}
	s.call(1, q)
	for _, by := range []time.Duration{10_000 * time.Hour, -20_000 * time.Hour} {
		s.wait(40 * time.Second)
		s.now = s.now.Add(by)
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
