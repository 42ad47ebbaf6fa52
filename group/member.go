package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Protocol is how the members of a group agree.
type Protocol int8

const (
	// Automatic is Consumer where the cluster and the group allow it, else Classic.
	Automatic Protocol = iota
	// Consumer has the broker deal partitions out (KIP-848, since Kafka 4.0).
	Consumer
	// Classic has one of the members do it.
	Classic
)

// Options of a [Member].
type Options struct {
	// Group is the group's name.
	Group string
	// ID is the member's own name in the consumer protocol: random text that no other
	// member has.
	ID string
	// InstanceID makes it a static member (KIP-345), whose partitions wait for it while it
	// is away for less than the session's time.
	InstanceID string
	// Rack is where the member runs; strategies of others may look at it.
	Rack     string
	Protocol Protocol
	// Strategies of the classic protocol, the best first; nil means [DefaultStrategies].
	Strategies []Strategy
	// SessionTimeout is how long a classic member may be silent; 0 means 45 s. In the
	// consumer protocol the broker says.
	SessionTimeout time.Duration
	// Heartbeat is how often a classic member shows that it is alive, and learns that others came
	// or went; 0 means 3 s.
	Heartbeat time.Duration
	// RebalanceTimeout is how long the member's owner may take between two polls, and so to
	// let go of a partition; 0 means 5 min.
	RebalanceTimeout time.Duration
}

// Partition is a partition of a group. ID is its topic's where the protocol has it, so that
// a topic that was made anew under its name is another one.
type Partition struct {
	Topic string
	ID    model.TopicID
	Index int32
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index), slices.Compare(a.ID[:], b.ID[:]))
}

// Topic is what a member has to know about one.
type Topic struct {
	Name       string
	ID         model.TopicID
	Partitions int32
}

// Step is what a member's driver does next.
type Step struct {
	// Request is to be asked of the group's coordinator, and its outcome given to
	// [Member.Answer]. The answer may take as long as Patience, and all others on that
	// connection wait for it.
	Request  wire.Request
	Patience time.Duration
	// Know says that [Member.Know] is to be called with what there is of [Member.Wants].
	Know bool
	// At is when to ask for the next step if nothing happens before; zero is never.
	At time.Time
}

// Change is what a member's owner has to let go of: Revoked ones can still be finished and
// committed, Lost ones are somebody else's already.
type Change struct {
	Revoked, Lost []Partition
}

// Empty reports that there is nothing.
func (c *Change) Empty() bool { return len(c.Revoked)+len(c.Lost) == 0 }

// Errors of [Member.Err].
var (
	// ErrFenced says that another member took this one's instance id.
	ErrFenced = errors.New("group: another member has the same instance id")
	// ErrStrategy says that the members of the group have no strategy in common.
	ErrStrategy = errors.New("group: the other members know none of this member's strategies")
)

// state is how far a member has come.
type state int8

const (
	out      state = iota // Joins when it may.
	joining               // JoinGroup is on its way.
	dividing              // It leads, and has to know the topics.
	syncing               // What it has divided, or waits for, is asked for next.
	in
	gone
)

// Member decides for one member of a group. Its methods must not be called by several
// goroutines at once.
type Member struct {
	o           Options
	consumer    bool // It speaks the consumer protocol.
	cooperative bool // It keeps its partitions while it joins anew.

	state  state
	id     string
	epoch  int32 // Or generation.
	topics []string
	known  []Topic
	err    error

	// Partitions.
	owned   []Partition
	target  []Partition // What the group says, once settled is true.
	settled bool
	lost    bool // All that is owned is somebody else's by now.

	// Requests: one at a time.
	busy     bool
	retryAt  time.Time
	failures int
	trouble  error // Of the last one.
	beatAt   time.Time
	interval time.Duration

	// The owner.
	polling  bool
	polledAt time.Time
	away     bool   // It has not polled for too long.
	leaving  bool   // For good.
	parting  bool   // The coordinator is being told.
	old      bool   // In the words of Kafka before 2.4.
	tiredAs  string // The id that it gave up by tire, until the coordinator is told.

	classicMember
	consumerMember
}

// New returns a member that has not joined. Topics are told by [Member.Subscribe].
func New(o Options, now time.Time) *Member {
	if o.SessionTimeout <= 0 {
		o.SessionTimeout = 45 * time.Second
	}
	if o.RebalanceTimeout <= 0 {
		o.RebalanceTimeout = 5 * time.Minute
	}
	if o.Heartbeat <= 0 {
		o.Heartbeat = 3 * time.Second
	}
	if len(o.Strategies) == 0 {
		o.Strategies = DefaultStrategies()
	}
	m := &Member{o: o, polledAt: now, epoch: -1}
	m.cooperative = !slices.ContainsFunc(o.Strategies, func(s Strategy) bool { return s != CooperativeSticky })
	if o.Protocol != Classic {
		m.consumer, m.id, m.epoch = true, o.ID, 0
	}
	m.interval = min(o.Heartbeat, o.SessionTimeout/3)
	return m
}

// Identity is what commits are made with: the member's id, and its epoch or generation. It
// is not ok while the group does not know the member.
func (m *Member) Identity() (id string, epoch int32, ok bool) {
	return m.id, m.epoch, m.state != gone && m.epoch >= 0 && !(m.consumer && m.epoch == 0)
}

// Joining reports that the group may have a new epoch for the member that it has not heard of.
func (m *Member) Joining() bool { return m.state == joining }

// Err is why the member cannot belong to the group, nil if it can.
func (m *Member) Err() error { return m.err }

// Trouble is why the last request was refused or not answered, and is tried again; nil if it was
// not.
func (m *Member) Trouble() error { return m.trouble }

// Gone reports that the member has left.
func (m *Member) Gone() bool { return m.state == gone }

// Subscribe says which topics the member wants, from now on.
func (m *Member) Subscribe(topics []string) {
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	if slices.Equal(topics, m.topics) && m.topics != nil {
		return
	}
	m.topics, m.rejoin, m.subscribed = topics, true, false
}

// Wants are the topics that the member has to know about.
func (m *Member) Wants() []string {
	if m.leads() {
		return m.groupTopics()
	}
	return m.topics
}

// Know says what there is of the topics that the member [Member.Wants]; those that are
// missing do not exist.
func (m *Member) Know(now time.Time, topics []Topic) {
	topics = slices.SortedFunc(slices.Values(topics), func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	changed := !slices.Equal(topics, m.known)
	m.known = topics
	switch {
	case m.consumer:
		m.resolve(now.Add(unknownPause))
	case m.state == dividing:
		m.state = syncing
	case changed && m.leads(): // There is something else to deal out.
		m.rejoin = true
	}
}

// Poll says that the member's owner asks for records, or, with false, works on what it got.
func (m *Member) Poll(now time.Time, polling bool) {
	m.polling, m.polledAt = polling, now
	if polling {
		m.away = false
	}
}

// Change is what the owner has to let go of now.
func (m *Member) Change() Change {
	c := m.change()
	if c.Empty() {
		m.lost = false
	}
	return c
}

func (m *Member) change() Change {
	switch {
	case m.lost:
		return Change{Lost: m.owned}
	case m.leaving, !m.consumer && !m.cooperative && m.rejoin && m.state == in:
		return Change{Revoked: m.owned}
	case m.settled:
		return Change{Revoked: without(m.owned, m.target)}
	}
	return Change{}
}

// Changed says that the owner has let go of what a Change had.
func (m *Member) Changed(c Change) {
	if m.owned = without(without(m.owned, c.Lost), c.Revoked); len(m.owned) == 0 {
		m.lost = false
	}
	m.said = false
	if !m.consumer && m.cooperative && len(c.Revoked) > 0 {
		m.rejoin = true // Others wait for these.
	}
}

// Take returns the partitions that are new. They are the owner's from now on.
func (m *Member) Take() []Partition {
	if !m.settled || m.claiming || m.leaving || m.changing() {
		return nil
	}
	assigned := without(m.target, m.owned)
	if len(assigned) > 0 {
		m.owned = slices.SortedFunc(slices.Values(slices.Concat(m.owned, assigned)), comparePartitions)
		m.said = false
	}
	return assigned
}

// Leave has the member leave the group once it has let go of its partitions.
func (m *Member) Leave() { m.leaving = true }

// Next says what to do now.
func (m *Member) Next(now time.Time) Step {
	switch idle := m.polledAt.Add(m.o.RebalanceTimeout); {
	case m.busy, m.state == gone, m.err != nil && !m.leaving:
		return Step{}
	case m.tiredAs != "": // Once more, in the old words.
		m.parting = true
		return m.ask(&wire.LeaveGroupRequest{GroupID: m.o.Group, MemberID: m.tiredAs})
	case m.leaving && m.changing(): // It commits what it has.
		return m.wait(now)
	case m.leaving:
		return m.part()
	case m.away:
		return Step{}
	case !m.polling && !now.Before(idle):
		return m.tire()
	case now.Before(m.retryAt):
		return Step{At: m.retryAt}
	default:
		s := m.next(now)
		if m.polling { // It may stop right now.
			idle = now.Add(m.o.RebalanceTimeout)
		}
		if s.At.IsZero() || idle.Before(s.At) {
			s.At = idle
		}
		return s
	}
}

func (m *Member) next(now time.Time) Step {
	if m.consumer {
		return m.nextConsumer(now)
	}
	return m.nextClassic(now)
}

// changing reports that the owner has something to do before the member may join.
func (m *Member) changing() bool {
	c := m.change()
	return !c.Empty()
}

// wait has the group know that the member is alive.
func (m *Member) wait(now time.Time) Step {
	switch {
	case m.state != in:
		return Step{}
	case now.Before(m.retryAt):
		return Step{At: m.retryAt}
	case now.Before(m.beatAt):
		return Step{At: m.beatAt}
	}
	return m.ask(m.beat())
}

// part says goodbye, if there is somebody who wants to hear it.
func (m *Member) part() Step {
	request := m.leave()
	if request == nil {
		m.parted()
		return Step{}
	}
	m.parting = true
	return m.ask(request)
}

// parted is told that the group knows, or will notice.
func (m *Member) parted() {
	if m.leaving && !m.changing() { // Else it left because its owner was busy, and is to let go first.
		m.state = gone
	}
}

// tire has a member leave whose owner does not poll: others shall have its partitions.
func (m *Member) tire() Step {
	s := m.part()
	m.drop()
	m.away = true
	if !m.consumer {
		if m.parting {
			m.tiredAs = m.id
		}
		m.id = ""
	}
	return s
}

// drop is what follows when the group goes on without the member.
func (m *Member) drop() {
	m.state, m.settled, m.target, m.lost = out, false, nil, true
	m.epoch, m.rejoin, m.said, m.subscribed = -1, true, false, false
	m.roll, m.given = nil, nil
	if m.consumer {
		m.epoch = 0
	}
}

// answerPatience is how long an answer may take that nothing holds up.
const answerPatience = 10 * time.Second

func (m *Member) ask(request wire.Request) Step {
	m.busy = true
	patience := answerPatience
	switch request.(type) {
	case *wire.JoinGroupRequest, *wire.SyncGroupRequest: // They wait for all members.
		patience += m.o.RebalanceTimeout
	}
	return Step{Request: request, Patience: patience}
}

// Answer says what came of the last request: an answer, or why there is none.
func (m *Member) Answer(now time.Time, resp wire.Response, err error) {
	m.busy, m.trouble = false, nil
	if m.parting {
		if m.parting = false; errors.As(err, new(*wire.EncodeError)) && !m.old {
			m.old = true
			return
		}
		m.tiredAs = ""
		m.parted()
		return
	}
	if err != nil {
		m.unanswered(now, err)
		return
	}
	switch r := resp.(type) {
	case *wire.ConsumerGroupHeartbeatResponse:
		m.heard(now, r)
	case *wire.JoinGroupResponse:
		m.joined(now, r)
	case *wire.SyncGroupResponse:
		m.synced(now, r)
	case *wire.HeartbeatResponse:
		m.beaten(now, r)
	case *wire.DescribeGroupsResponse:
		m.audited(r)
	default:
		m.fail(fmt.Errorf("group: a member is answered with %T", resp))
	}
}

// unanswered is told that the coordinator may or may not have acted.
func (m *Member) unanswered(now time.Time, err error) {
	m.said, m.subscribed = false, false
	if m.state == joining || m.state == syncing {
		m.state = out
	}
	switch code := wire.ErrorCode(0); {
	case errors.Is(err, wire.UnsupportedVersion) && m.mayChoose():
		m.becomeClassic()
	case errors.As(err, new(*wire.EncodeError)):
		m.fail(fmt.Errorf("group: the cluster is too old for this member: %w", err))
	case errors.As(err, &code):
		m.refuse(now, code, nil)
	default:
		m.knocked = m.consumer && m.epoch == epochJoin
		m.pause(now, err)
	}
}

// pause has the next request wait, longer after each failure.
func (m *Member) pause(now time.Time, why error) {
	m.trouble = why
	m.retryAt = now.Add(100 * time.Millisecond << min(m.failures, 4))
	m.failures++
}

// refuse acts on an error code that both protocols have.
func (m *Member) refuse(now time.Time, code wire.ErrorCode, message *string) {
	switch code {
	case wire.UnknownMemberID, wire.IllegalGeneration, wire.FencedMemberEpoch, wire.StaleMemberEpoch:
		m.drop()
		if code == wire.UnknownMemberID && !m.consumer {
			m.id = ""
		}
	case wire.FencedInstanceID:
		m.fail(ErrFenced)
	case wire.InconsistentGroupProtocol:
		m.fail(ErrStrategy)
	default:
		if code.Retriable() || code == wire.RebootstrapRequired {
			m.pause(now, code)
			return
		}
		if message != nil && *message != "" {
			m.fail(fmt.Errorf("group %s: %w: %s", m.o.Group, code, *message))
			return
		}
		m.fail(fmt.Errorf("group %s: %w", m.o.Group, code))
	}
}

// Refused says that the group's coordinator refused a commit which was made with the member's
// [Member.Identity]. Where that means that the group goes on without the member, it lets go of its partitions
// as lost, and joins again, before a heartbeat tells it so.
func (m *Member) Refused(now time.Time, code wire.ErrorCode) {
	if m.state == in { // Else it is about to hear what it is.
		m.refuse(now, code, nil)
	}
}

// fail ends the membership for good.
func (m *Member) fail(err error) {
	m.drop()
	m.err = err
}

// without returns what a has and b has not. Both are in order.
func without(a, b []Partition) []Partition {
	var out []Partition
	for _, p := range a {
		if _, has := slices.BinarySearchFunc(b, p, comparePartitions); !has {
			out = append(out, p)
		}
	}
	return out
}

func (m *Member) instance() *string {
	if m.o.InstanceID == "" {
		return nil
	}
	return &m.o.InstanceID
}

// Away reports that the member left, or is silent, because its owner did not poll.
func (m *Member) Away() bool { return m.away }
