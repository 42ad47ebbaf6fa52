package partition

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Three replicas with real logs are killed, lose power and change leaders, while fetch responses are delayed or
// lost and logs roll, delete records and take recovery points. Producers retry unacknowledged batches. In the end
// all logs must be equal and contain each acknowledged value exactly once.
func TestSimulation(t *testing.T) {
	n := seeds.Count(150)
	acknowledged := 0
	for seed := range seeds.Each(t, 150) {
		w := newWorld(t, seed)
		for range 1000 {
			w.move()
		}
		w.heal()
		if acknowledged += len(w.acknowledged); t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if acknowledged < 10*n {
		t.Errorf("only %d acknowledged with %d seeds", acknowledged, n)
	}
}

// member is a node with a replica. Its disk survives restarts.
type member struct {
	id      model.NodeID
	fs      *vfs.Mem
	mark    commitlog.Mark
	p       *Partition // Nil while the node is down.
	life    int64
	checked model.Offset
}

// late is a fetch response in flight.
type late struct {
	to    *Partition
	at    Position
	read  Read
	bytes []byte
	err   error
}

// sender is an idempotent producer with one batch at a time.
type sender struct {
	id       model.ProducerID
	sequence int32
	txn      bool   // Each batch is a transaction of its own.
	value    string // The value of the unacknowledged batch.
	ends     bool   // The batch is acknowledged, but its marker is not.
	at       Appended
	on       *Partition
	last     model.Offset // The offset of its last acknowledged record.
}

type world struct {
	testing.TB
	rng          *rand.Rand
	config       *config.Topic
	now          time.Time
	nodes        []*member
	truth        isr.Assignment
	answers      []late
	senders      []*sender
	values       int
	committed    map[model.Offset]string
	acknowledged []string
	ends         bool // Producers send no new values.
}

func newWorld(t testing.TB, seed uint64) *world {
	w := &world{TB: t, rng: rand.New(rand.NewPCG(seed, 2)), now: now, committed: map[model.Offset]string{}}
	w.config = topicConfig(t, "min.insync.replicas", "2", "internal.segment.bytes", "2000", "durability", []string{"os", "fsync"}[seed%2])
	all := []model.NodeID{1, 2, 3}
	w.truth = isr.Assignment{Epoch: 1, Leader: 1, Members: all, Replicas: all}
	for _, id := range all {
		m := &member{id: id, fs: vfs.NewMem()}
		w.ok(m.fs.MkdirAll("/x-0"))
		w.ok(m.fs.SyncDir("/"))
		w.nodes = append(w.nodes, m)
		w.start(m)
		w.senders = append(w.senders, &sender{id: model.ProducerID(id), txn: id == 3})
	}
	return w
}

func (w *world) ok(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) move() {
	w.now = w.now.Add(time.Duration(w.rng.IntN(100)) * time.Millisecond)
	m := w.nodes[w.rng.IntN(len(w.nodes))]
	k := w.rng.IntN(100)
	switch {
	case m.p == nil:
		if k < 30 {
			w.start(m)
		}
		return
	case k < 20:
		w.send(w.senders[w.rng.IntN(len(w.senders))])
	case k < 45:
		w.ask(m)
	case k < 70:
		w.deliver()
	case k < 80:
		w.sync(m)
	case k < 85:
		w.wish(m)
	case k < 95:
		m.p.Assign(w.truth)
	case k < 98:
		w.tidy(m)
	case k < 99:
		w.elect(m.id, w.truth.Members)
	case w.rng.IntN(2) == 0:
		w.crash(m)
	}
	w.check(m)
}

func (w *world) start(m *member) {
	p, err := Open(Options{
		FS: m.fs, Dir: "/x-0", ID: model.Partition{Topic: "x"}, Self: m.id, Config: w.config, ProducerExpiry: time.Hour,
		MaxLag: time.Second, Unverified: true, Log: commitlog.Options{Mark: m.mark},
	})
	w.ok(err)
	m.p, m.checked = p, 0
	m.life++
	if w.truth.Leader == m.id { // A restart is a new epoch.
		w.truth.Leader = model.NoNode
	}
	if w.truth.Leader == model.NoNode && slices.Contains(w.truth.Members, m.id) {
		w.elect(m.id, w.truth.Members)
	}
	w.sync(m)
	p.Assign(w.truth)
}

// crash kills a node's process or, with durability=fsync, may cut its power.
func (w *world) crash(m *member) {
	if w.config.FsyncAcks && w.rng.IntN(2) == 0 {
		m.fs = m.fs.CrashClone(w.rng)
	} else {
		m.fs = m.fs.KillClone()
	}
	m.p.Retire()
	w.ok(m.p.Close())
	m.p = nil
	others := slices.DeleteFunc(slices.Clone(w.truth.Members), func(id model.NodeID) bool { return id == m.id })
	switch leads := w.truth.Leader == m.id; {
	case len(others) == 0:
		w.truth.Leader = model.NoNode
	case leads:
		w.elect(model.NoNode, others)
	default:
		w.elect(w.truth.Leader, others)
	}
}

// elect publishes an assignment. The leader is the given node if possible, or else a live ISR member.
func (w *world) elect(leader model.NodeID, members []model.NodeID) {
	if !slices.Contains(members, leader) || w.nodes[leader-1].p == nil {
		leader = model.NoNode
		for _, id := range members {
			if w.nodes[id-1].p != nil {
				leader = id
			}
		}
	}
	if leader != w.truth.Leader {
		w.truth.Epoch++
	}
	w.truth.Leader, w.truth.Members = leader, members
	w.truth.PartitionEpoch++
}

func (w *world) wish(m *member) {
	wish, ok := m.p.Wish(w.now)
	if !ok {
		return
	}
	a := w.truth
	if wish.LeaderEpoch != a.Epoch || wish.PartitionEpoch != a.PartitionEpoch {
		return
	}
	var members []model.NodeID
	for _, f := range wish.InSync {
		if x := w.nodes[f.ID-1]; x.p == nil || f.Epoch >= 0 && f.Epoch != x.life {
			m.p.Answered(wish, true)
			return
		}
		members = append(members, f.ID)
	}
	w.elect(a.Leader, members)
}

func (w *world) sync(m *member) {
	s, err := m.p.BeginSync()
	w.ok(err)
	m.p.Synced(s, s.Flush())
}

// tidy rolls the log, deletes records and takes a recovery point.
func (w *world) tidy(m *member) {
	if s, err := m.p.State(model.NoEpoch); err == nil {
		to := s.Committed
		for _, x := range w.senders { // A producer whose marker remains without its records would be out of sequence.
			to = min(to, x.last)
		}
		if to > s.Start {
			_, err = m.p.Trim(to - model.Offset(w.rng.Int64N(int64(to-s.Start))))
			w.ok(err)
		}
	}
	if w.rng.IntN(2) == 0 {
		w.ok(m.p.Roll())
	}
	_, err := m.p.DropTrimmed(w.now)
	w.ok(err)
	marking, err := m.p.BeginMark()
	w.ok(err)
	m.mark, err = marking.Finish()
	w.ok(err)
	m.p.Log().Kept(m.mark)
}

// ask sends a follower's fetch to its leader and queues the response.
func (w *world) ask(m *member) {
	at, err := m.p.Position()
	if err != nil {
		return // It leads.
	}
	leader := w.nodes[at.Leader-1].p
	if leader == nil {
		return
	}
	a := late{to: m.p, at: at}
	a.read, a.err = leader.Read(Want{
		From: at.End, MaxBytes: 1 + w.rng.IntN(2000), AtLeast: true, Isolation: Everything, Believes: at.Epoch, LastEpoch: at.LastEpoch,
		Follower: isr.Follower{ID: m.id, Epoch: m.life}, Synced: at.Synced, Start: at.Start, Now: w.now,
	})
	if a.err == nil {
		a.bytes, err = a.read.View.Bytes(nil)
		w.ok(err)
		a.read.View.Close()
	}
	if w.rng.IntN(10) > 0 {
		w.answers = append(w.answers, a)
	}
}

func (w *world) deliver() {
	if len(w.answers) == 0 {
		return
	}
	i := w.rng.IntN(len(w.answers))
	a := w.answers[i]
	if w.rng.IntN(10) > 0 {
		w.answers = slices.Delete(w.answers, i, i+1)
	}
	var err error
	switch s := a.read.State; {
	case errors.Is(a.err, ErrOutOfRange):
		err = a.to.RestartAt(a.at, s.Start)
	case a.err != nil: // Another epoch.
	case a.read.Diverged != nil:
		err = a.to.Diverged(a.at, *a.read.Diverged)
	default:
		cut := len(a.bytes) // The last batch may be cut.
		if cut > 0 && w.rng.IntN(5) == 0 {
			cut -= w.rng.IntN(cut)
		}
		err = a.to.Replicate(a.at, slices.Clone(a.bytes[:cut]), Progress{s.Committed, s.Start}, w.now)
	}
	if err != nil && !errors.Is(err, ErrNotFollower) && !errors.Is(err, ErrFencedEpoch) && !errors.Is(err, ErrNotLeader) {
		w.Fatal(err)
	}
}

// send advances a producer: it checks for an acknowledgement, retries its batch, or sends the next.
func (w *world) send(s *sender) {
	if s.on != nil {
		if done, err := s.on.Acknowledged(s.at.End, s.at.Epoch); err == nil && !done {
			return
		} else if done {
			w.isAcknowledged(s)
		}
		s.on = nil
	}
	leader := w.truth.Leader
	if leader == model.NoNode || w.nodes[leader-1].p == nil || w.ends && s.value == "" {
		return
	}
	p := w.nodes[leader-1].p
	var a Appended
	var err error
	if s.ends {
		a, err = p.AppendMarker(Marker{ProducerID: s.id, CoordinatorEpoch: 1, Committed: s.sequence%2 == 0}, w.now)
	} else {
		if s.value == "" {
			w.values++
			s.value = fmt.Sprintf("%d.%d", s.id, w.values)
		}
		b := batch(w, record.BuilderOptions{Producer: &record.Producer{ID: s.id, Sequence: s.sequence}, Transactional: s.txn}, s.value)
		a, err = p.Append(b, true, w.now)
	}
	switch {
	case err == nil:
		s.at, s.on = a, p
	case errors.Is(err, ErrNotLeader) || errors.Is(err, ErrTooFewInSync):
	default:
		w.Errorf("%s of %d: %v", s.value, s.sequence, err)
	}
}

func (w *world) isAcknowledged(s *sender) {
	if !s.ends {
		s.last = s.at.Base
	}
	if s.txn && !s.ends {
		s.ends = true
		return
	}
	w.acknowledged = append(w.acknowledged, s.value)
	s.sequence++
	s.value, s.ends = "", false
}

// records calls each for the records in [from, to).
func records(t testing.TB, p *Partition, from, to model.Offset, each func(model.Offset, string)) {
	t.Helper()
	err := p.Log().Scan(from, func(b record.Batch) error {
		for r, err := range b.Records(0) {
			if err != nil {
				return err
			}
			if r.Offset >= from && r.Offset < to {
				each(r.Offset, fmt.Sprintf("%d:%s", b.LeaderEpoch(), r.Value))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// check verifies that a node agrees with the others on the committed records.
func (w *world) check(m *member) {
	if m.p == nil {
		return
	}
	m.p.mu.Lock()
	s := m.p.stateLocked()
	m.p.mu.Unlock()
	if s.Committed <= m.checked {
		return
	}
	records(w, m.p, max(m.checked, s.Start), s.Committed, func(o model.Offset, v string) {
		if was, known := w.committed[o]; known && was != v {
			w.Errorf("offset %d: node %d has %s, committed was %s", o, m.id, v, was)
		}
		w.committed[o] = v
	})
	m.checked = s.Committed
}

// heal ends all faults, and checks that the replicas converge.
func (w *world) heal() {
	w.ends = true
	for range 60 {
		w.now = w.now.Add(100 * time.Millisecond)
		for _, m := range w.nodes {
			if m.p == nil {
				w.start(m)
			}
			m.p.Assign(w.truth)
			w.sync(m)
			w.ask(m)
			for len(w.answers) > 0 {
				w.deliver()
			}
			w.wish(m)
			w.check(m)
		}
		for _, s := range w.senders {
			w.send(s)
		}
	}
	start := model.Offset(0) // An earlier leader may have deleted more.
	for _, m := range w.nodes {
		start = max(start, m.p.Log().Start())
	}
	var all []string
	for _, m := range w.nodes {
		s := m.p.Numbers().State
		aborted, err := m.p.Aborted(start, s.End)
		w.ok(err)
		aborted = slices.DeleteFunc(aborted, func(t commitlog.AbortedTxn) bool { return t.First < start })
		text := fmt.Sprint(s.Committed, s.Stable, s.End, aborted)
		records(w, m.p, start, s.End, func(o model.Offset, v string) { text += fmt.Sprintf(" %d:%s", o, v) })
		all = append(all, text)
		w.ok(m.p.Close())
	}
	if len(w.truth.Members) != 3 || all[0] != all[1] || all[1] != all[2] {
		w.Errorf("at the end %+v\n%s", w.truth, strings.Join(all, "\n"))
	}
	times := map[string]int{}
	for _, v := range w.committed {
		_, value, _ := strings.Cut(v, ":")
		times[value]++
	}
	for _, v := range w.acknowledged {
		if times[v] != 1 {
			w.Errorf("%s is there %d times", v, times[v])
		}
	}
}
