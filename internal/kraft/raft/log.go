package raft

import (
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// last is the end of the log.
func (m *Machine) last() Position {
	if len(m.epochs) == 0 {
		return m.snapshot
	}
	return Position{m.epochs[len(m.epochs)-1].epoch, m.end}
}

// endOf is the end of the newest epoch in the log that is not after e.
func (m *Machine) endOf(e model.Epoch) Position {
	end := m.end
	for _, x := range slices.Backward(m.epochs) {
		if x.epoch <= e {
			return Position{x.epoch, end}
		}
		end = x.start
	}
	return m.snapshot
}

// Appended says that the log has grown by a batch, which may hold voters.
func (m *Machine) Appended(epoch model.Epoch, end model.Offset, voters []Voter) {
	if len(m.epochs) == 0 || m.epochs[len(m.epochs)-1].epoch != epoch {
		m.epochs = append(m.epochs, epochStart{epoch, m.end})
	}
	m.end = end
	if voters != nil {
		m.changes = append(m.changes, change{end, voters})
	}
	if epoch > m.hard.Epoch {
		m.hard = Hard{Epoch: epoch, Leader: model.NoNode, Voted: Nobody()}
	}
}

// Synced says that the log is on disk up to end.
func (m *Machine) Synced(now time.Time, end model.Offset) {
	m.synced = end
	m.advance(now)
}

// Learn takes what the leader says is committed, as far as the log is here.
func (m *Machine) Learn(committed model.Offset) { m.commit(min(committed, m.synced)) }

// Truncated says that the log ends earlier now.
func (m *Machine) Truncated(end model.Offset) {
	m.end, m.synced = end, min(m.synced, end)
	m.epochs = slices.DeleteFunc(m.epochs, func(x epochStart) bool { return x.start >= end })
	for last := len(m.changes) - 1; last > 0 && m.changes[last].end > end; last-- {
		m.changes = m.changes[:last]
	}
}

// Restored says that a leader's snapshot has taken the place of the log.
func (m *Machine) Restored(snapshot Position, voters []Voter) {
	m.snapshot, m.epochs = snapshot, nil
	m.end, m.synced, m.committed = snapshot.Offset, snapshot.Offset, snapshot.Offset
	m.changes, m.fetching = []change{{snapshot.Offset, voters}}, false
}

// Trimmed says that the log begins at a snapshot of its own now.
func (m *Machine) Trimmed(snapshot Position) {
	if snapshot.Offset < m.snapshot.Offset {
		return // That of a leader came between.
	}
	m.snapshot = snapshot
	for len(m.epochs) > 0 && m.endOf(m.epochs[0].epoch).Offset <= snapshot.Offset {
		m.epochs = m.epochs[1:]
	}
}

// advance finds what most voters have synced. Only a record of the leader's own
// epoch shows that it is committed, and all before it (Raft, 5.4.2).
func (m *Machine) advance(now time.Time) {
	if m.role != Leader || len(m.Voters()) == 0 {
		return
	}
	var ends []model.Offset
	for _, v := range m.Voters() {
		switch {
		case v.Replica != m.opts.Self:
			ends = append(ends, m.member(v.Replica).End)
		case m.without == ruleSyncedLeader:
			ends = append(ends, m.end)
		default:
			ends = append(ends, m.synced)
		}
	}
	slices.Sort(ends)
	if at := ends[(len(ends)-1)/2]; at > m.began || m.without == ruleOwnEpoch {
		m.commit(at)
	}
	if newest := m.changes[len(m.changes)-1]; newest.end <= m.committed && !m.IsVoter(m.opts.Self) {
		m.Resign(now) // It was voted out, and has seen to it.
	}
}

func (m *Machine) commit(at model.Offset) {
	m.committed = max(m.committed, at)
	for len(m.changes) > 1 && m.changes[1].end <= m.committed {
		m.changes = m.changes[1:]
	}
}

// ErrBusy says that the voters cannot change now, but soon: others change, or the
// leader has just begun.
var ErrBusy = errors.New("raft: the voters cannot change now")

// ErrTooMany says that more than one voter would change.
var ErrTooMany = errors.New("raft: voters must change one at a time")

// MayChange says whether the leader may write other voters into the log. They
// count as soon as they are there. Any majority of the old and any of the new have
// a voter in common if only one differs. A sole voter is its own majority, and has
// the record before anybody: it may add several.
func (m *Machine) MayChange(to []Voter) error {
	if !m.Leads() && m.without != ruleChangeEpoch || m.changes[len(m.changes)-1].end > m.committed && m.without != ruleOneChange {
		return ErrBusy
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
	if len(to) == 0 || gone+added > 1 && !(m.alone() && gone == 0) && m.without != ruleOneVoter {
		return ErrTooMany
	}
	return nil
}
