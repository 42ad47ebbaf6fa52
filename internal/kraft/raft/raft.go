package raft

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Replica identifies a replica of the log by node id and directory id. A wiped disk is a different replica, because
// it has lost its vote.
type Replica struct {
	ID        model.NodeID
	Directory model.UUID
}

// Nobody returns the value that stands for no replica.
func Nobody() Replica { return Replica{ID: model.NoNode} }

// Voter is a voting replica and its endpoints.
type Voter struct {
	Replica
	Endpoints []Endpoint
}

// Endpoint is an address of a node.
type Endpoint struct {
	Listener, Host string
	Port           uint16
}

// Position is the end of a log, or of a part of it: one past the last offset, and
// the epoch of the record there.
type Position struct {
	Epoch  model.Epoch
	Offset model.Offset
}

func (p Position) before(q Position) bool {
	return p.Epoch < q.Epoch || p.Epoch == q.Epoch && p.Offset < q.Offset
}

// Hard is the state that must be persisted before any message reveals it: Kafka's quorum-state.
type Hard struct {
	Epoch  model.Epoch
	Leader model.NodeID // model.NoNode if unknown.
	Voted  Replica      // The vote in this epoch, or NoReplica.
}

// Options configures a Machine.
type Options struct {
	Self   Replica
	Random *rand.Rand
	// An election times out after one to two times ElectionTimeout. A follower abandons its leader after
	// FetchTimeout. A leader resigns if a majority of voters has not fetched for 1.5 times FetchTimeout.
	ElectionTimeout, FetchTimeout time.Duration
	// Retry is the backoff before a failed request is retried.
	Retry time.Duration
	// UnanimousUntil is set if the log was restored from a backup: see restored.go.
	UnanimousUntil time.Time
}

// Role is a replica's state in its epoch.
type Role uint8

// See the package comment.
const (
	Unattached Role = iota
	Prospective
	Candidate
	Leader
	Follower
)

// Machine is the KRaft state machine of one replica.
type Machine struct {
	opts  Options
	hard  Hard
	role  Role
	until time.Time // When the role times out.
	retry time.Time // When to retry a request.
	out   []Request

	votes     map[Replica]bool    // Vote responses, while Prospective or Candidate.
	canvassed map[Replica]Request // The last pre-vote request of each voter, while this replica counts as restored.
	granting  []model.NodeID      // The voters that elected this leader.
	sequence  int                 // Of the newest fetch.
	fetching  bool
	fetched   bool // A fetch from the current leader has succeeded.

	began   model.Offset // Where the leader's epoch begins.
	members map[Replica]*Member

	snapshot  Position     // Where the log begins.
	epochs    []epochStart // Epochs in the log after the snapshot.
	end       model.Offset
	synced    model.Offset
	committed model.Offset // Kafka's high watermark.
	changes   []change     // Voter sets, oldest first.

	without rule // For tests.
}

type epochStart struct {
	epoch model.Epoch
	start model.Offset
}

// change is a voter set and the end offset of its record.
type change struct {
	end    model.Offset
	voters []Voter
}

// Member is what the leader knows of a replica that fetches.
type Member struct {
	End                     model.Offset // The replica has synced everything before this offset.
	LastFetch, LastCaughtUp time.Time
	begun                   time.Time // When BeginEpoch was last sent.
}

// maxObservers bounds the observers that a leader tracks. Further observers are still served.
const maxObservers = 1000

// ObserverSession is how long an observer is tracked after its last fetch, as in Kafka.
const ObserverSession = 5 * time.Minute

// New returns a machine that starts from a snapshot's position and voters, both of which may be empty. The caller
// reports the log after the snapshot with Appended and Synced.
func New(o Options, hard Hard, snapshot Position, voters []Voter, now time.Time) *Machine {
	m := &Machine{opts: o, hard: hard, snapshot: snapshot, end: snapshot.Offset, synced: snapshot.Offset, committed: snapshot.Offset}
	m.changes = []change{{end: snapshot.Offset, voters: voters}}
	m.hard.Leader = model.NoNode
	m.unattach(now, max(hard.Epoch, snapshot.Epoch))
	return m
}

// Hard returns the state that must be persisted.
func (m *Machine) Hard() Hard { return m.hard }

// Role returns the replica's current role.
func (m *Machine) Role() Role { return m.role }

// End is the end of the log.
func (m *Machine) End() model.Offset { return m.end }

// Committed returns the high watermark.
func (m *Machine) Committed() model.Offset { return m.committed }

// Leads reports whether the replica is the leader and has committed a record in its epoch, so that it may accept
// writes.
func (m *Machine) Leads() bool { return m.role == Leader && m.committed > m.began }

// Elected reports whether a new leader has yet to append its epoch's first record, and returns the voters that
// elected it.
func (m *Machine) Elected() (granting []model.NodeID, ok bool) {
	return m.granting, m.role == Leader && m.end == m.began
}

// VotersBefore returns the voter set in effect at an offset, or a newer one if that is committed.
func (m *Machine) VotersBefore(end model.Offset) []Voter {
	i := len(m.changes) - 1
	for i > 0 && m.changes[i].end > end {
		i--
	}
	return m.changes[i].voters
}

// Voters returns the latest voter set in the log, committed or not.
func (m *Machine) Voters() []Voter { return m.changes[len(m.changes)-1].voters }

// IsVoter reports whether a replica votes.
func (m *Machine) IsVoter(r Replica) bool { return m.isOf(m.Voters(), r) }

func (m *Machine) isOf(voters []Voter, r Replica) bool {
	return slices.ContainsFunc(voters, func(v Voter) bool {
		return v.Replica == r || m.without == ruleDirectory && v.ID == r.ID
	})
}

// mayLead reports whether this replica is a voter or its removal is not known to be committed. In that case it may
// be the only replica with the removal record.
func (m *Machine) mayLead() bool {
	return slices.ContainsFunc(m.changes, func(c change) bool { return m.isOf(c.voters, m.opts.Self) })
}

// alone reports whether this replica is the only voter.
func (m *Machine) alone() bool { return len(m.Voters()) == 1 && m.IsVoter(m.opts.Self) }

// others calls each for every voter but this one.
func (m *Machine) others(each func(Replica)) {
	for _, v := range m.Voters() {
		if v.Replica != m.opts.Self {
			each(v.Replica)
		}
	}
}

// Members calls each for every replica that this leader tracks.
func (m *Machine) Members(each func(Replica, Member)) {
	for r, x := range m.members {
		each(r, *x)
	}
}

// Tick runs the timers. Call it at the time that NextDeadline returns; extra calls are harmless.
func (m *Machine) Tick(now time.Time) {
	late := !now.Before(m.until)
	switch m.role {
	case Unattached:
		if late && m.mayLead() || m.alone() {
			m.campaign(now, Prospective)
		} else {
			m.fetch(now, Nobody()) // Any node may know the leader by now.
		}
	case Prospective:
		if late {
			m.giveUp(now)
		} else {
			m.ask(now)
		}
	case Candidate:
		if late {
			m.campaign(now, Prospective)
		} else {
			m.ask(now)
		}
	case Follower:
		switch {
		case !late:
			m.fetch(now, m.leader())
		case m.mayLead():
			m.campaign(now, Prospective)
		default:
			m.unattach(now, m.hard.Epoch)
		}
	case Leader:
		if !m.alone() && !now.Before(m.heardUntil()) {
			m.Resign(now)
		} else {
			m.begin(now, false)
		}
	}
}

// Due returns when Tick must next be called, or the zero time if never.
func (m *Machine) Due() time.Time {
	switch m.role {
	case Leader:
		if m.alone() {
			return time.Time{}
		}
		due := m.heardUntil()
		m.others(func(r Replica) { due = earlier(due, m.beginAt(r)) })
		return due
	case Unattached:
		if !m.mayLead() {
			return m.fetchAt()
		}
		return earlier(m.until, m.fetchAt())
	case Follower:
		return earlier(m.until, m.fetchAt())
	}
	return earlier(m.until, m.retry)
}

// earlier returns the earlier of two times. The zero time means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// unattach clears the leader, and also the vote if the epoch is newer.
func (m *Machine) unattach(now time.Time, epoch model.Epoch) {
	m.enter(now, Unattached, epoch, model.NoNode)
	m.until = now.Add(m.electionTime())
}

func (m *Machine) follow(now time.Time, epoch model.Epoch, leader model.NodeID) {
	m.enter(now, Follower, epoch, leader)
	m.until = now.Add(m.opts.FetchTimeout)
}

func (m *Machine) enter(now time.Time, role Role, epoch model.Epoch, leader model.NodeID) {
	if epoch != m.hard.Epoch {
		m.hard = Hard{Epoch: epoch, Voted: Nobody()}
	}
	m.hard.Leader = leader
	m.role, m.retry, m.fetching, m.fetched, m.members, m.votes = role, now, false, false, nil, nil
}

// electionTime returns a randomized election timeout, so that one node times out first.
func (m *Machine) electionTime() time.Duration {
	return m.opts.ElectionTimeout + time.Duration(m.opts.Random.Int64N(int64(m.opts.ElectionTimeout)+1))
}

// turn returns a delay that staggers elections when all voters lose the leader at once: the first voter campaigns,
// and the next only if that fails.
func (m *Machine) turn() time.Duration {
	place := 1
	for _, v := range m.Voters() {
		if v.Replica == m.opts.Self {
			break
		}
		if v.ID != m.hard.Leader {
			place += 2
		}
	}
	unit := m.opts.ElectionTimeout / 16
	return time.Duration(place)*unit + time.Duration(m.opts.Random.Int64N(int64(unit/2)+1))
}

// campaign starts a pre-vote (Prospective) or a vote in a new epoch (Candidate).
func (m *Machine) campaign(now time.Time, role Role) {
	if m.OutOfEpochs() {
		m.giveUp(now)
		return
	}
	epoch, leader := m.hard.Epoch, m.hard.Leader
	if role == Candidate {
		epoch, leader = epoch+1, model.NoNode
	}
	m.enter(now, role, epoch, leader)
	if role == Candidate {
		m.hard.Voted = m.opts.Self
	}
	m.until = now.Add(m.electionTime())
	m.votes = map[Replica]bool{}
	m.vote(now, m.opts.Self, true)
	m.ask(now)
}

// giveUp ends a failed campaign. It returns to the known leader, if any, since other voters still consider it
// alive.
func (m *Machine) giveUp(now time.Time) {
	if m.hard.Leader != model.NoNode {
		m.follow(now, m.hard.Epoch, m.hard.Leader)
	} else {
		m.unattach(now, m.hard.Epoch)
	}
}

// vote counts a voter's response.
func (m *Machine) vote(now time.Time, from Replica, granted bool) {
	m.votes[from] = granted
	var yes []model.NodeID
	no := 0
	for _, v := range m.Voters() {
		if granted, answered := m.votes[v.Replica]; granted {
			yes = append(yes, v.ID)
		} else if answered {
			no++
		}
	}
	most := len(m.Voters())/2 + 1
	switch {
	case len(yes) >= most && m.role == Prospective && len(yes) < len(m.Voters()) && m.isRestored(now):
	case len(yes) >= most && m.role == Prospective:
		m.campaign(now, Candidate)
	case len(yes) >= most:
		m.lead(now, yes)
	case no >= most && m.role == Prospective && m.hard.Leader != model.NoNode:
		m.giveUp(now)
	}
}

// lead makes this replica the leader.
func (m *Machine) lead(now time.Time, granting []model.NodeID) {
	m.opts.UnanimousUntil = time.Time{}
	m.enter(now, Leader, m.hard.Epoch, m.opts.Self.ID)
	m.began, m.granting, m.members = m.end, granting, map[Replica]*Member{}
	m.others(func(r Replica) { m.member(r).LastFetch = now })
	m.begin(now, true)
}

// heardUntil returns when the leader must resign unless a majority of voters fetches again.
func (m *Machine) heardUntil() time.Time {
	var heard []time.Time
	m.others(func(r Replica) { heard = append(heard, m.member(r).LastFetch) })
	slices.SortFunc(heard, func(a, b time.Time) int { return b.Compare(a) })
	need := len(m.Voters()) / 2 // Excluding this replica.
	if !m.IsVoter(m.opts.Self) {
		need++
	}
	return heard[need-1].Add(m.opts.FetchTimeout * 3 / 2)
}

// member returns the leader's state for a replica, creating it if needed.
func (m *Machine) member(r Replica) *Member {
	x := m.members[r]
	if x == nil {
		x = &Member{End: model.NoOffset}
		m.members[r] = x
	}
	return x
}

// Resign steps down as leader and notifies the other voters, so that they hold an election immediately.
func (m *Machine) Resign(now time.Time) {
	if m.role != Leader {
		return
	}
	var successors []Replica
	m.others(func(r Replica) { successors = append(successors, r) })
	slices.SortStableFunc(successors, func(a, b Replica) int { return int(m.member(b).End - m.member(a).End) })
	for _, r := range successors {
		m.out = append(m.out, Request{Kind: EndEpoch, From: m.opts.Self, To: r, Epoch: m.hard.Epoch, Successors: successors})
	}
	m.unattach(now, m.hard.Epoch)
}
