package group

import (
	"context"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// A topic that the broker speaks of, and nobody knows, is asked for now and then, not all the time.
func TestUnknownTopic(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	m := New(Options{Group: "g", ID: "a", Protocol: Consumer}, now)
	m.Subscribe([]string{"t"})
	m.Poll(now, true)
	m.Next(now)
	r := wire.NewConsumerGroupHeartbeatResponse()
	r.MemberEpoch, r.HeartbeatIntervalMs = 1, 60_000
	r.Assignment = &wire.ConsumerGroupHeartbeatResponseAssignment{TopicPartitions: []wire.ConsumerGroupHeartbeatResponseTopicPartitions{{TopicID: wire.UUID{1}, Partitions: []int32{0}}}}
	m.Answer(now, r, nil)
	for range 3 {
		if s := m.Next(now); !s.Know {
			t.Fatalf("the next step is %+v", s)
		}
		m.Know(now, nil)
		s := m.Next(now)
		if s.Know || !s.At.After(now) {
			t.Fatalf("the next step is %+v", s)
		}
		now = s.At
	}
	m.Know(now, []Topic{{Name: "t", ID: [16]byte{1}, Partitions: 1}})
	if got := m.Take(); len(got) != 1 || got[0].Topic != "t" {
		t.Errorf("%v is taken", got)
	}
	m.Know(now, nil) // It is deleted. That is for the broker to take back.
	if c := m.Change(); !c.Empty() {
		t.Errorf("%+v is let go of before the broker says so", c)
	}
	now = now.Add(time.Hour)
	m.Poll(now, true)
	m.Next(now)
	r.Assignment = &wire.ConsumerGroupHeartbeatResponseAssignment{}
	m.Answer(now, r, nil)
	if c := m.Change(); len(c.Revoked) != 1 {
		t.Errorf("%+v is let go of", c)
	}
}

// A member whose program was busy for too long leaves and joins again, also before Kafka 2.4, which has
// other words for leaving.
func TestTiredMember(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	m := New(Options{Group: "g", Protocol: Classic}, now)
	m.Subscribe([]string{"t"})
	m.Know(now, []Topic{{Name: "t", Partitions: 1}})
	join := func() {
		t.Helper()
		m.Poll(now, true)
		if q, ok := m.Next(now).Request.(*wire.JoinGroupRequest); !ok {
			t.Fatalf("it asks %T", q)
		}
		r := wire.NewJoinGroupResponse()
		r.MemberID, r.GenerationID, r.Leader, r.ProtocolName = "a", 1, "b", new("range")
		m.Answer(now, r, nil)
		if _, ok := m.Next(now).Request.(*wire.SyncGroupRequest); !ok {
			t.Fatal("it does not ask for its partitions")
		}
		m.Answer(now, wire.NewSyncGroupResponse(), nil)
		if _, _, ok := m.Identity(); !ok {
			t.Fatal("it is no member")
		}
	}
	join()
	m.Poll(now, false)
	now = now.Add(time.Hour)
	if _, ok := m.Next(now).Request.(*wire.LeaveGroupRequest); !ok {
		t.Fatal("it does not leave")
	}
	m.Answer(now, nil, &wire.EncodeError{})
	if q, ok := m.Next(now).Request.(*wire.LeaveGroupRequest); !ok || q.MemberID != "a" {
		t.Fatalf("it leaves with %+v", q)
	}
	m.Answer(now, wire.NewLeaveGroupResponse(), nil)
	if s := m.Next(now); s.Request != nil {
		t.Fatalf("it asks %T before its program does", s.Request)
	}
	join()
}

// A member whose commit is refused because the group goes on without it has lost its partitions, also when
// it was about to let go of them in peace.
func TestCommitRefused(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	m := New(Options{Group: "g", Protocol: Classic}, now)
	m.Subscribe([]string{"t"})
	m.Know(now, []Topic{{Name: "t", Partitions: 1}})
	m.Poll(now, true)
	m.Next(now)
	joined := wire.NewJoinGroupResponse()
	joined.MemberID, joined.GenerationID, joined.Leader, joined.ProtocolName = "a", 1, "b", new("range")
	m.Answer(now, joined, nil)
	m.Next(now)
	synced := wire.NewSyncGroupResponse()
	synced.Assignment = appendShares(nil, []subscriber{{}}, [][]place{{{"t", 0}}})[0].Assignment
	m.Answer(now, synced, nil)
	if got := m.Take(); len(got) != 1 {
		t.Fatalf("it gets %v", got)
	}
	now = now.Add(time.Minute)
	m.Next(now)
	beaten := wire.NewHeartbeatResponse()
	beaten.ErrorCode = int16(wire.RebalanceInProgress)
	m.Answer(now, beaten, nil)
	if c := m.Change(); len(c.Revoked) != 1 {
		t.Fatalf("others come, and it lets go of %+v", c)
	}
	m.Refused(now, wire.UnknownMemberID)
	c := m.Change()
	if len(c.Lost) != 1 || len(c.Revoked) != 0 {
		t.Errorf("the group went on without it, and it lets go of %+v", c)
	}
	m.Changed(c)
	if q, ok := m.Next(now).Request.(*wire.JoinGroupRequest); !ok || q.MemberID != "" {
		t.Errorf("then it asks %+v", q)
	}
}

// A member that leaves while its first heartbeat has no answer says goodbye: the group may have given it
// partitions, which would wait for its session to end.
func TestLeaveWhileJoining(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	m := New(Options{Group: "g", ID: "a"}, now)
	m.Subscribe([]string{"t"})
	m.Poll(now, true)
	m.Next(now)
	m.Leave()
	m.Answer(now, nil, context.Canceled)
	if q, ok := m.Next(now).Request.(*wire.ConsumerGroupHeartbeatRequest); !ok || q.MemberID != "a" || q.MemberEpoch != epochLeave {
		t.Fatalf("it leaves with %+v", q)
	}
	if m.Answer(now, nil, context.Canceled); !m.Gone() {
		t.Error("it stays until somebody hears it")
	}
}
