package raft

import (
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/invariant"
	"github.com/barnabas-log/barnabas/model"
)

// logEnd is the end of the log.
func (m *Machine) logEnd() Position {
	if len(m.epochs) == 0 {
		return m.snapshot
	}
	return Position{m.epochs[len(m.epochs)-1].epoch, m.end}
}

// endOfEpoch returns the end position of the newest epoch in the log that is at most e.
func (m *Machine) endOfEpoch(e model.Epoch) Position {
	end := m.end
	for _, x := range slices.Backward(m.epochs) {
		if x.epoch <= e {
			return Position{x.epoch, end}
		}
		end = x.start
	}
	return m.snapshot
}

// Appended reports that a batch was appended. voters is non-nil if the batch changes the voter set.
func (m *Machine) Appended(epoch model.Epoch, end model.Offset, voters []Voter) {
	invariant.Must(m.role != Leader || epoch == m.state.Epoch, "raft: a leader appends in another epoch than its own")
	if len(m.epochs) == 0 || m.epochs[len(m.epochs)-1].epoch != epoch {
		m.epochs = append(m.epochs, epochStart{epoch, m.end})
	}
	m.end = end
	if voters != nil {
		m.voterSets = append(m.voterSets, voterSet{end, voters})
	}
	if epoch > m.state.Epoch {
		m.state = PersistentState{Epoch: epoch, Leader: model.NoNode, Voted: NoReplica()}
	}
}

// Synced reports that the log is durable up to end.
func (m *Machine) Synced(now time.Time, end model.Offset) {
	m.synced = end
	m.advanceHighWatermark(now)
}

// UpdateHighWatermark advances the high watermark to the leader's, capped at the local synced offset.
func (m *Machine) UpdateHighWatermark(committed model.Offset) { m.commit(min(committed, m.synced)) }

// IsUpToDate reports whether a high watermark from the leader includes everything that earlier leaders committed. Until
// a record of its own epoch is committed, a new leader sends an outdated high watermark. After a restart, that is the
// end of its snapshot.
func (m *Machine) IsUpToDate(highWatermark model.Offset) bool {
	epoch := m.state.Epoch
	return m.snapshot.Epoch == epoch || m.logEnd().Epoch == epoch && highWatermark > m.endOfEpoch(epoch-1).Offset
}

// Truncated reports that the log was truncated to end.
func (m *Machine) Truncated(end model.Offset) {
	invariant.Must(m.role != Leader, "raft: a leader truncates its log")
	m.end, m.synced = end, min(m.synced, end)
	m.epochs = slices.DeleteFunc(m.epochs, func(x epochStart) bool { return x.start >= end })
	for last := len(m.voterSets) - 1; last > 0 && m.voterSets[last].end > end; last-- {
		m.voterSets = m.voterSets[:last]
	}
}

// Restored reports that a snapshot from the leader has replaced the log.
func (m *Machine) Restored(snapshot Position, voters []Voter) {
	m.snapshot, m.epochs = snapshot, nil
	m.end, m.synced, m.highWatermark = snapshot.Offset, snapshot.Offset, snapshot.Offset
	m.voterSets, m.fetching = []voterSet{{snapshot.Offset, voters}}, false
}

// Trimmed reports that the log now starts at a local snapshot.
func (m *Machine) Trimmed(snapshot Position) {
	if snapshot.Offset < m.snapshot.Offset {
		return // A newer snapshot from the leader was installed meanwhile.
	}
	m.snapshot = snapshot
	for len(m.epochs) > 0 && m.endOfEpoch(m.epochs[0].epoch).Offset <= snapshot.Offset {
		m.epochs = m.epochs[1:]
	}
}

// advanceHighWatermark moves the high watermark to the offset that a majority of voters has synced, provided that
// this covers a record of the leader's own epoch (Raft, 5.4.2).
func (m *Machine) advanceHighWatermark(now time.Time) {
	if m.role != Leader || len(m.Voters()) == 0 {
		return
	}
	var ends []model.Offset
	for _, v := range m.Voters() {
		switch {
		case v.Replica != m.opts.Self:
			ends = append(ends, m.member(v.Replica).End)
		case m.disabledRule == ruleSyncedLeader:
			ends = append(ends, m.end)
		default:
			ends = append(ends, m.synced)
		}
	}
	slices.Sort(ends)
	// A record of an earlier epoch is not safe just because a majority has it: a candidate with a later last epoch could
	// still win and overwrite it.
	if at := ends[(len(ends)-1)/2]; at > m.epochStartOffset || m.disabledRule == ruleOwnEpoch {
		m.commit(at)
	}
	if newest := m.voterSets[len(m.voterSets)-1]; newest.end <= m.highWatermark && !m.IsVoter(m.opts.Self) {
		m.Resign(now) // The leader's own removal is committed.
	}
}

func (m *Machine) commit(at model.Offset) {
	invariant.Must(at <= m.end || m.disabledRule == ruleDiverging, "raft: the high watermark is above the log end offset")
	m.highWatermark = max(m.highWatermark, at)
	for len(m.voterSets) > 1 && m.voterSets[1].end <= m.highWatermark {
		m.voterSets = m.voterSets[1:]
	}
}

// ErrVoterChangePending means that the voter set cannot change yet: another change is uncommitted, or the leader is
// new.
var ErrVoterChangePending = errors.New("raft: the voters cannot change now")

// ErrTooManyVoterChanges means that more than one voter would change.
var ErrTooManyVoterChanges = errors.New("raft: voters must change one at a time")

// CheckVoterChange checks whether the leader may append a new voter set, which takes effect as soon as it is
// appended. The sets may differ by only one voter, so that old and new majorities overlap. A sole voter may add
// several at once, because it alone is a majority and it stores the record before any other replica.
func (m *Machine) CheckVoterChange(to []Voter) error {
	// A new leader must first commit a record of its own epoch. Until then, an earlier leader's uncommitted change may still
	// take effect, and the majorities of the two new voter sets need not overlap.
	isNewLeader := !m.IsActiveLeader() && m.disabledRule != ruleChangeEpoch
	hasUncommittedChange := m.voterSets[len(m.voterSets)-1].end > m.highWatermark && m.disabledRule != ruleOneChange
	if isNewLeader || hasUncommittedChange {
		return ErrVoterChangePending
	}
	missing := func(a, b []Voter) (n int) {
		for _, v := range a {
			if !slices.ContainsFunc(b, func(w Voter) bool { return w.Replica == v.Replica }) {
				n++
			}
		}
		return n
	}
	gone, added := missing(m.Voters(), to), missing(to, m.Voters())
	soleVoterGrows := m.isSoleVoter() && gone == 0
	if len(to) == 0 || gone+added > 1 && !soleVoterGrows && m.disabledRule != ruleOneVoter {
		return ErrTooManyVoterChanges
	}
	return nil
}
