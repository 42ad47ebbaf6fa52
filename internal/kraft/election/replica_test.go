package election

import (
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

func checkClaims(t *testing.T, claims map[string]bool) {
	t.Helper()
	for name, holds := range claims {
		if !holds {
			t.Error("untrue:", name)
		}
	}
}

func TestWhatAReplicaAccepts(t *testing.T) {
	type as = Assignment
	well, lost, doubtful, crashed := Opened(false, "", false), Opened(true, "", false), Opened(false, "torn", false), Opened(false, "", true)
	repairing, conflicted := Replica{Condition: Condition{Repairing: true}}, Replica{Condition: Condition{Conflict: 3}}
	accepts := func(r Replica, a as, leads bool) bool { _, ok := r.Accept(a, leads); return ok }
	resolves := func(r Replica, a as) bool { return r.Assigned(a, false) && !r.NeedsReport() }
	after := func(r Replica, a as) *Replica { r.Assigned(a, true); return &r }
	elected, compares := as{Elected: true, InSync: true, Epoch: 3}, as{ComparesLogs: true}
	refuses := after(well, as{})
	checkClaims(t, map[string]bool{
		"a damaged replica does not begin to lead": !accepts(lost, elected, false) && !accepts(repairing, as{Elected: true}, false),
		"it may go on, or follow":                  accepts(lost, elected, true) && accepts(lost, as{}, false),
		"or lead if it must":                       accepts(lost, as{Elected: true, OnlyReplica: true}, false) && accepts(lost, as{Elected: true, Epoch: 3, UncleanEpoch: 3}, false),
		"a read-only leader has no followers":      accepts(well, as{Elected: true, ReadOnly: true}, false) && !accepts(well, as{ReadOnly: true}, false),
		"the ISR ends a loss or doubt":             resolves(lost, elected) && resolves(doubtful, elected) && !resolves(well, elected) && after(lost, elected).Lost,
		"so does leading by force":                 resolves(lost, as{OnlyReplica: true}) && !resolves(lost, as{Epoch: 3, UncleanEpoch: 3}),
		"a recorded loss ends":                     resolves(lost, as{Replaced: true, ComparesLogs: true}) && !resolves(lost, compares) && !resolves(lost, as{Replaced: true}),
		"a doubt does not":                         !resolves(doubtful, as{Replaced: true, ComparesLogs: true}),
		"a conflict lasts":                         after(conflicted, elected).NeedsReport() && after(conflicted, as{}).NeedsReport(),
		"until the replica is in sync":             !after(conflicted, as{InSync: true, Epoch: 3}).NeedsReport() && !after(conflicted, as{Elected: true, InSync: true, Epoch: 4}).NeedsReport(),
		"following ends a crash":                   !after(crashed, as{InSync: true}).HasCrashed() && after(crashed, elected).HasCrashed() && after(crashed, as{}).HasCrashed(),
		"a crashed leader yields":                  after(crashed, compares).FollowerContinuesLog(3) && !after(well, compares).FollowerContinuesLog(3),
		"only to a possible election":              !after(crashed, as{}).FollowerContinuesLog(3) && !after(crashed, compares).FollowerContinuesLog(0),
		"committed records stay":                   refuses.MayTruncate(3, 5, 5) && !refuses.MayTruncate(3, 4, 5) && refuses.Conflict == 3,
		"unless an election was unclean":           well.TrustsHighWatermark(-1, -1) && after(well, as{UncleanEpoch: 3}).TrustsHighWatermark(2, 3) && !after(well, as{UncleanEpoch: 3}).TrustsHighWatermark(2, 2),
	})
}

func TestWhenALogMayBeGivenUp(t *testing.T) {
	p := &Partition{Leader: 1, Epoch: 5, ISR: ids(1, 2), ELR: ids(3), Unverified: ids(4)}
	offline, readOnly := &Partition{Leader: model.NoNode}, &Partition{Leader: 1, Unverified: ids(1)}
	act := new(Replica).WithoutLog
	fate := func(p *Partition, last, lossEpoch model.Epoch, confirmed model.Offset) Fate {
		return Stray{HighWatermark: 5, End: 9, LastEpoch: last, Confirmed: confirmed}.Fate(p, lossEpoch, Policy{})
	}
	checkClaims(t, map[string]bool{
		"an eligible replica is not replaced": !IsReplaced(p, 2, true) && !IsReplaced(p, 3, true) && !IsReplaced(p, 4, true) && IsReplaced(p, 4, false),
		"another one is, under a leader":      IsReplaced(p, 5, true) && !IsReplaced(offline, 5, true) && !IsReplaced(readOnly, 5, true),
		"only that one starts empty":          act(p, Absence{Node: 5}) == Create && act(p, Absence{Node: 3}) == Wait && act(p, Absence{Node: 4}) == Wait && act(offline, Absence{Node: 5}) == Wait,
		"unless its disk may return":          act(p, Absence{Node: 5, InUnusableDir: true}) == Wait,
		"a leader needs consent":              act(p, Absence{Node: 1}) == Wait && act(p, Absence{Node: 1, IsGivenUp: true}) == Create && act(p, Absence{Node: 2, IsGivenUp: true}) == Wait,
		"a log without records is created":    act(offline, Absence{IsNew: true}) == Create && act(offline, Absence{IsOnlyRemote: true}) == Create,
		"an undeleted one is searched for":    act(offline, Absence{IsUndeleted: true}) == Adopt && act(offline, Absence{IsNew: true, IsUndeleted: true, HasSearched: true}) == Wait,
		"and created if no other can exist":   act(offline, Absence{IsNew: true, IsUndeleted: true, HasSearched: true, IsOnlyReplica: true}) == Create,

		"a target behind the commit may go": Target{End: 4, Reported: 4, LeaderCommitted: 5}.MayDiscard() && !Target{InSync: true, LeaderCommitted: 5}.MayDiscard(),
		"one that may join stays":           !Target{End: 5, Reported: 5, LeaderCommitted: 5}.MayDiscard(),
		"without a leader it needs proof":   Target{Reported: -1, LeaderCommitted: -1, Redundant: true}.MayDiscard() && !Target{Reported: -1, LeaderCommitted: -1}.MayDiscard(),
		"an empty stray goes":               fate(offline, model.NoEpoch, 0, -1) == Redundant,
		"another needs the leader's word":   fate(offline, 4, 0, 9) == AwaitsReplicas && fate(readOnly, 4, 0, 9) == AwaitsReplicas && fate(p, 4, 0, -1) == AwaitsConfirmation,
		"after a loss, for all records":     fate(p, 4, 0, 5) == Redundant && fate(p, 4, 5, 5) == HasUniqueRecords && fate(p, 6, 0, 5) == HasUniqueRecords,
	})
	for restart, want := range map[Restart]Loss{
		{DirectoryGone: true, Intact: true}: LogGone, {Intact: true}: NoLoss, {Restored: true}: Rollback,
		{}: UnsyncedLoss, {SyncedAcks: true, WasStopping: true}: UnsyncedLoss, {SyncedAcks: true}: PowerFailure,
	} {
		if got := restart.Loss(); got != want {
			t.Errorf("%+v: got loss %d, want %d", restart, got, want)
		}
	}
}

func TestComparisonOfLogs(t *testing.T) {
	log := func(end model.Offset, epochs ...EpochStart) *Report { return &Report{End: end, Epochs: epochs} }
	first := EpochStart{1, 0}
	other := log(9, first, EpochStart{3, 4})
	isWorse := func(c Condition) bool { return compareLogs(&Report{Condition: c}, &Report{}) < 0 }
	checkClaims(t, map[string]bool{
		"a log contains itself, and no more": other.containsPrefix(other, 9) && !log(3, first).containsPrefix(other, 4),
		"compaction can delay an epoch":      log(9, first, EpochStart{3, 7}).containsPrefix(other, 6),
		"but not to the end":                 !log(9, first, EpochStart{3, 9}).containsPrefix(other, 6),
		"nor end it early":                   !log(9, EpochStart{3, 4}, EpochStart{4, 5}).containsPrefix(other, 6),
		"another epoch is no substitute":     !log(9, first, EpochStart{4, 7}).containsPrefix(other, 6),
		"forgotten epochs agree":             log(9).containsPrefix(other, 6) && other.containsPrefix(log(9), 6),
		"an epoch can fit in between":        log(9, first, EpochStart{4, 7}).skipsEpochOf(other, 5) && !log(9, first).skipsEpochOf(other, 5) && !log(9, EpochStart{4, 0}).skipsEpochOf(other, 5),
		"an emptied log counts by length":    compareLogs(log(10), other) > 0 && compareLogs(other, log(10)) < 0,
		"damage decides a tie":               isWorse(Condition{Lost: true}) && isWorse(Condition{Doubt: "torn"}) && isWorse(Condition{Repairing: true}),
	})
}
