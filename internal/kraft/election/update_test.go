package election

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/model"
)

func ids(list ...model.NodeID) []model.NodeID { return list }

// logOf returns the report of an undamaged log whose records are all of leader epoch 1.
func logOf(n model.NodeID, start, end model.Offset) Report {
	return Report{Node: n, Start: start, End: end, Epochs: []EpochStart{{1, start}}, Condition: Condition{Conflict: model.NoEpoch}}
}

// Most of these cases are outside the model: removed brokers, old metadata, and no ELR.
func TestUpdateOutsideTheModel(t *testing.T) {
	missing := func(n model.NodeID) Report {
		return Report{Node: n, End: model.NoOffset, Condition: Condition{Lost: true}}
	}
	ahead := logOf(1, 0, 9)
	ahead.Epochs = []EpochStart{{8, 0}}
	refetched := logOf(2, 0, 10)
	refetched.Lost = true
	for name, tc := range map[string]struct {
		before  Partition
		logs    []Report
		change  func(*Event, *Policy)
		removed model.NodeID
		want    Decision
	}{
		"a longer log outside the ELR leads": {
			before: Partition{ELR: ids(1)}, logs: []Report{logOf(1, 4, 9), logOf(2, 4, 10)},
			want: Decision{Leader: 2, Reason: CompleteLog},
		},
		"but not if it missed DeleteRecords": {
			before: Partition{ELR: ids(1)}, logs: []Report{logOf(1, 4, 9), logOf(2, 0, 10)},
			want: Decision{Leader: 1, Reason: CompleteLog},
		},
		"a log that is longer despite a loss leads": {
			before: Partition{ELR: ids(1), Unverified: ids(1)}, logs: []Report{logOf(1, 0, 9), refetched, logOf(3, 0, 9)},
			want: Decision{Leader: 2, Reason: BestLog},
		},
		"the metadata is older than a log": {
			before: Partition{ELR: ids(1)}, logs: []Report{ahead},
			want: Decision{Leader: model.NoNode, Reason: AwaitEpoch},
		},
		"a crashed replica serves reads while it waits": {
			before: Partition{ELR: ids(1, 2), Unverified: ids(1)}, logs: []Report{logOf(1, 0, 9)},
			want: Decision{Leader: 1, Reason: AwaitConfirmation, Nodes: ids(2)},
		},
		"unless an earlier release has a replica": {
			before: Partition{ELR: ids(1, 2), Unverified: ids(1)}, logs: []Report{logOf(1, 0, 9)},
			change: func(_ *Event, p *Policy) { p.ReadOnlyLeaders = false },
			want:   Decision{Leader: model.NoNode, Reason: AwaitConfirmation, Nodes: ids(2)},
		},
		"a replica that is being removed is awaited": {
			before: Partition{ELR: ids(1, 2), Unverified: ids(1), Removing: ids(2)}, logs: []Report{logOf(1, 0, 9)},
			want: Decision{Leader: 1, Reason: AwaitConfirmation, Nodes: ids(2)},
		},
		"unregistering the only complete replica gives up no records": {
			before: Partition{ELR: ids(3)}, logs: []Report{logOf(1, 0, 9), logOf(2, 0, 9)}, removed: 3,
			want: Decision{Leader: model.NoNode, Reason: AwaitComplete, Nodes: ids(3)},
		},
		"without an ELR, the last ISR is compared": {
			before: Partition{ISR: ids(1, 2), Unverified: ids(1)}, logs: []Report{logOf(1, 0, 9)},
			change: func(e *Event, p *Policy) { p.HasELR = false },
			want:   Decision{Leader: model.NoNode, Reason: AwaitConfirmation, Nodes: ids(2)},
		},
		"all logs are missing": {
			before: Partition{ELR: ids(1)}, logs: []Report{missing(1), missing(2), missing(3)},
			change: func(_ *Event, p *Policy) { p.Unclean = true },
			want:   Decision{Leader: model.NoNode, Reason: AwaitMissingLog, Nodes: ids(1, 2, 3)},
		},
		"and an administrator starts the partition empty": {
			before: Partition{ELR: ids(1)}, logs: []Report{missing(1), missing(2), missing(3)},
			change: func(e *Event, _ *Policy) { e.Forced = true },
			want:   Decision{Leader: 1, Reason: UncleanAllowed, StartsEmpty: true},
		},
		"Kafka's rule elects the last leader": {
			before: Partition{LastKnownELR: ids(2)}, logs: []Report{logOf(1, 0, 9), logOf(2, 0, 5)},
			change: func(_ *Event, p *Policy) { p.ComparesLogs = false },
			want:   Decision{Leader: 2, Reason: LastLeader},
		},
	} {
		before := tc.before
		before.Leader, before.Epoch, before.Replicas = model.NoNode, 5, ids(1, 2, 3)
		event := Event{Reports: tc.logs, Waited: true, Node: func(n model.NodeID) Node {
			live := slices.ContainsFunc(tc.logs, func(l Report) bool { return l.Node == n })
			return Node{Registered: n != tc.removed, Unfenced: live, Live: live}
		}}
		policy := Policy{MinISR: 2, Synced: true, HasELR: true, ComparesLogs: true, ReadOnlyLeaders: true}
		if tc.change != nil {
			tc.change(&event, &policy)
		}
		if _, got := Update(before, event, policy); !cmp.Equal(tc.want, got) {
			t.Errorf("%s: got %q with leader %d, want %q with leader %d", name, got, got.Leader, tc.want, tc.want.Leader)
		}
	}
}

// Leader 1 fails during a move to replica 2, and only replica 3 has its last acks=1 records.
func TestFailoverEndsNoMoveToALaggingReplica(t *testing.T) {
	p := Partition{Leader: 1, Replicas: ids(2, 1, 3), Removing: ids(1, 3), ISR: ids(1, 2, 3), SteppingDown: true}
	e := Event{ISR: ids(2, 3), Node: func(n model.NodeID) Node { return Node{Registered: true, Unfenced: n != 1, Live: n != 1} }}
	e.Lags = func(model.NodeID) map[model.NodeID]time.Duration {
		return map[model.NodeID]time.Duration{2: time.Second}
	}
	policy := Policy{MinISR: 1, HasELR: true, ComparesLogs: true, HandsOver: true}
	if p, _ = Update(p, e, policy); p.Leader != 3 || !p.SteppingDown {
		t.Fatalf("after the failover: %+v", p)
	}
	e.HandedOver = true
	if p, _ = Update(p, e, policy); p.Leader != 2 || len(p.Replicas) != 1 {
		t.Errorf("after the handover: %+v", p)
	}
}

func TestEveryReasonIsExplained(t *testing.T) {
	for r := range reasons {
		d := Decision{Leader: model.NoNode, Reason: r, Nodes: ids(2, 3)}
		isLong := r.IsWait() && r != AwaitReports && r != AwaitEpoch
		if remedy := d.Remedy(model.Partition{Topic: "t"}); d.String() == "" || (remedy != "") != isLong {
			t.Errorf("reason %d has the text %q and the remedy %q", r, d, remedy)
		}
	}
}

// The log of a canceled rebuild must not fill the disk until another rebuild has restored min.insync.replicas.
func TestStrayIsRedundantBelowMinISR(t *testing.T) {
	p := Partition{Leader: 1, Epoch: 2, Replicas: ids(1, 2), ISR: ids(1), ELR: ids(2)}
	if got := (Stray{HighWatermark: 5, End: 5, LastEpoch: 1, Confirmed: 5}).Fate(&p, 0, Policy{MinISR: 2}); got != Redundant {
		t.Errorf("got fate %d", got)
	}
}
