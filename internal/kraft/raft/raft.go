package raft

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Replica is a copy of the log: a node's id, and that of the directory it is in.
// A disk that was wiped is another one, for it has forgotten whom it voted for.
type Replica struct {
	ID        model.NodeID
	Directory model.UUID
}

// Nobody is no replica.
func Nobody() Replica { return Replica{ID: model.NoNode} }

// Voter is a replica that votes, and where it is reached.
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

// Hard is what has to be on disk before anybody hears of it: Kafka's quorum-state.
type Hard struct {
	Epoch  model.Epoch
	Leader model.NodeID // model.NoNode if nobody is known.
	Voted  Replica      // In this epoch; Nobody if nobody yet.
}

// Options are what a machine needs.
type Options struct {
	Self   Replica
	Random *rand.Rand
	// An election takes ElectionTimeout at least and twice that at most. A follower
	// gives its leader up after FetchTimeout, and a leader itself when most voters
	// have not fetched for one and a half of that.
	ElectionTimeout, FetchTimeout time.Duration
	// Retry is the pause before something that failed is asked again.
	Retry time.Duration
	// UnanimousUntil is set if the log was restored from a backup: see restored.go.
	UnanimousUntil time.Time
}

// Role is what a replica does in its epoch.
type Role uint8

// See the package comment.
const (
	Unattached Role = iota
	Prospective
	Candidate
	Leader
	Follower
)

// Machine is one replica's part in KRaft.
type Machine struct {
	opts  Options
	hard  Hard
	role  Role
	until time.Time // When the role has lasted too long.
	retry time.Time // When to ask again.
	out   []Request

	votes     map[Replica]bool    // Answers to who is Prospective or Candidate.
	canvassed map[Replica]Request // The last pre-vote request of each voter, while this replica counts as restored.
	granting  []model.NodeID      // Who voted for this leader.
	sequence  int                 // Of the newest fetch.
	fetching  bool
	fetched   bool // From the leader that is followed.

	began   model.Offset // Where the leader's epoch begins.
	members map[Replica]*Member

	snapshot  Position     // Where the log begins.
	epochs    []epochStart // In the log behind it.
	end       model.Offset
	synced    model.Offset
	committed model.Offset // Kafka's high watermark.
	changes   []change     // The first is what held before the others.

	without rule // For tests.
}

type epochStart struct {
	epoch model.Epoch
	start model.Offset
}

// change is a set of voters, and the end of its record.
type change struct {
	end    model.Offset
	voters []Voter
}

// Member is what the leader knows of a replica that fetches.
type Member struct {
	End                     model.Offset // It has synced what is before.
	LastFetch, LastCaughtUp time.Time
	begun                   time.Time // When it was last told of the epoch.
}

// maxObservers bounds the replicas without a vote that a leader remembers; more
// are served all the same.
const maxObservers = 1000

// ObserverSession is after what time without a fetch an observer is gone, as in Kafka.
const ObserverSession = 5 * time.Minute

// New begins with what a snapshot, or nothing, says: where it ends and who votes.
// The log behind it is told by Appended and Synced.
func New(o Options, hard Hard, snapshot Position, voters []Voter, now time.Time) *Machine {
	m := &Machine{opts: o, hard: hard, snapshot: snapshot, end: snapshot.Offset, synced: snapshot.Offset, committed: snapshot.Offset}
	m.changes = []change{{end: snapshot.Offset, voters: voters}}
	m.hard.Leader = model.NoNode
	m.unattach(now, max(hard.Epoch, snapshot.Epoch))
	return m
}

// Hard is what has to be on disk.
func (m *Machine) Hard() Hard { return m.hard }

// Role is what the replica does.
func (m *Machine) Role() Role { return m.role }

// End is the end of the log.
func (m *Machine) End() model.Offset { return m.end }

// Committed is the end of what cannot be lost any more.
func (m *Machine) Committed() model.Offset { return m.committed }

// Leads reports whether the replica leads and has all that was committed before:
// then it may decide.
func (m *Machine) Leads() bool { return m.role == Leader && m.committed > m.began }

// Elected reports whether a leader has yet to begin its epoch in the log, and who
// voted for it.
func (m *Machine) Elected() (granting []model.NodeID, ok bool) {
	return m.granting, m.role == Leader && m.end == m.began
}

// VotersBefore are those that the log names before an offset, or newer ones if they are
// committed.
func (m *Machine) VotersBefore(end model.Offset) []Voter {
	i := len(m.changes) - 1
	for i > 0 && m.changes[i].end > end {
		i--
	}
	return m.changes[i].voters
}

// Voters are those of the newest record in the log, whether committed or not.
func (m *Machine) Voters() []Voter { return m.changes[len(m.changes)-1].voters }

// IsVoter reports whether a replica votes.
func (m *Machine) IsVoter(r Replica) bool { return m.isOf(m.Voters(), r) }

func (m *Machine) isOf(voters []Voter, r Replica) bool {
	return slices.ContainsFunc(voters, func(v Voter) bool {
		return v.Replica == r || m.without == ruleDirectory && v.ID == r.ID
	})
}

// mayLead reports whether this replica votes, or did and does not know that it is
// over: it may be the only one that has the record which says so.
func (m *Machine) mayLead() bool {
	return slices.ContainsFunc(m.changes, func(c change) bool { return m.isOf(c.voters, m.opts.Self) })
}

// alone reports whether there is nobody to ask.
func (m *Machine) alone() bool { return len(m.Voters()) == 1 && m.IsVoter(m.opts.Self) }

// others calls each for every voter but this one.
func (m *Machine) others(each func(Replica)) {
	for _, v := range m.Voters() {
		if v.Replica != m.opts.Self {
			each(v.Replica)
		}
	}
}

// Members calls each for everybody that this leader knows of.
func (m *Machine) Members(each func(Replica, Member)) {
	for r, x := range m.members {
		each(r, *x)
	}
}

// Tick is called when Due says, or at any other time.
func (m *Machine) Tick(now time.Time) {
	late := !now.Before(m.until)
	switch m.role {
	case Unattached:
		if late && m.mayLead() || m.alone() {
			m.campaign(now, Prospective)
		} else {
			m.fetch(now, Nobody()) // Somebody may know where the voters are by now.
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

// Due is when Tick has something to do, the zero time if never.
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

// earlier is the first of two times, of which the zero one is never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// unattach forgets the leader; in a later epoch nobody has been voted for.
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

// electionTime differs from node to node, so that one is the first.
func (m *Machine) electionTime() time.Duration {
	return m.opts.ElectionTimeout + time.Duration(m.opts.Random.Int64N(int64(m.opts.ElectionTimeout)+1))
}

// turn is how long to wait when all voters learn at the same time that they need a
// leader: the first of them begins, and the next one only if nothing comes of that.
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

// campaign asks whether others would vote, and then, in an epoch of its own, that
// they do.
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

// giveUp ends a campaign without enough votes: the leader, if one is known, is
// well for others.
func (m *Machine) giveUp(now time.Time) {
	if m.hard.Leader != model.NoNode {
		m.follow(now, m.hard.Epoch, m.hard.Leader)
	} else {
		m.unattach(now, m.hard.Epoch)
	}
}

// vote counts the answer of a voter.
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

// lead begins a leadership.
func (m *Machine) lead(now time.Time, granting []model.NodeID) {
	m.opts.UnanimousUntil = time.Time{}
	m.enter(now, Leader, m.hard.Epoch, m.opts.Self.ID)
	m.began, m.granting, m.members = m.end, granting, map[Replica]*Member{}
	m.others(func(r Replica) { m.member(r).LastFetch = now })
	m.begin(now, true)
}

// heardUntil is until when the leader may believe that it leads: most voters
// fetched not long before.
func (m *Machine) heardUntil() time.Time {
	var heard []time.Time
	m.others(func(r Replica) { heard = append(heard, m.member(r).LastFetch) })
	slices.SortFunc(heard, func(a, b time.Time) int { return b.Compare(a) })
	need := len(m.Voters()) / 2 // Beside this one.
	if !m.IsVoter(m.opts.Self) {
		need++
	}
	return heard[need-1].Add(m.opts.FetchTimeout * 3 / 2)
}

// member is a voter that a leader knows, or gets to know.
func (m *Machine) member(r Replica) *Member {
	x := m.members[r]
	if x == nil {
		x = &Member{End: model.NoOffset}
		m.members[r] = x
	}
	return x
}

// Resign ends a leadership: at once for those who hear of it.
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
