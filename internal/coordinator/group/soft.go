package group

import (
	"encoding/hex"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/clockjump"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// soft is the volatile state, which a failover loses.
type soft struct {
	wall   clockjump.Clock
	clock  time.Time     // The current wall-clock time; zero during replay.
	now    time.Duration // The elapsed time since the machine was loaded. All timers use this scale.
	millis int64         // clock in milliseconds since 1970.
	aged   int64         // The time used for offset expiry, in milliseconds since 1970.
	timers timers
	rang   map[string]bool // Groups for which the current ring has written records.

	sweepTimer timer
	sweeping   []string // Groups that are still to be swept.

	unrecorded      []*group // In the order in which they were made.
	firstUnrecorded uint64   // The number of the first of these.
	jobs            map[string]*job

	// newTopics is the metadata version in which a topic was last created.
	newTopics int64
	hashes    map[string]hashed
	hashing   []byte
}

func newSoft() soft {
	return soft{
		rang: map[string]bool{}, jobs: map[string]*job{}, hashes: map[string]hashed{},
		sweepTimer: timer{alarm: sweepAlarm}, firstUnrecorded: 1,
	}
}

// hashed is the hash of a topic as it was.
type hashed struct {
	topic *metadata.Topic
	hash  uint64
}

func (m *Machine) look(now time.Time) {
	m.wall.Observe(now)
	m.clock, m.now, m.millis, m.aged = now, m.wall.Elapsed(), now.UnixMilli(), m.wall.ExpiryTime(now).UnixMilli()
}

// in starts a timer that fires after millis milliseconds.
func (m *Machine) in(t *timer, millis int32) {
	m.timers.start(t, m.now+time.Duration(millis)*time.Millisecond)
}

// Loaded implements [coordinator.Machine]. Sessions begin now.
func (m *Machine) Loaded(now time.Time) {
	m.look(now)
	m.timers.start(&m.sweepTimer, m.now+m.settings.OffsetsCheck)
	for _, id := range sortedKeys(m.groups) {
		g := m.groups[id]
		switch {
		case g.consumer != nil:
			m.watchLoaded(g)
		case g.record != nil && len(g.record.Members) > 0:
			m.reviveClassic(g)
		}
	}
}

// Deadline implements [coordinator.Machine].
func (m *Machine) Deadline() time.Time {
	at, ok := m.timers.next()
	if !ok {
		return time.Time{}
	}
	return earlier(m.clock.Add(at-m.now), m.wall.Due())
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// ring fires the timers that are due. It fires at most one that writes records per group, because the next must see
// those records applied.
func (m *Machine) ring() {
	clear(m.rang)
	for m.script.bytes < m.opts.MaxBatch {
		t := m.timers.due(m.now)
		if t == nil {
			return
		}
		alone := t.alarm == sweepAlarm
		if m.rang[t.group] || alone && len(m.script.records) > 0 {
			m.timers.start(t, m.now)
			return
		}
		before := len(m.script.records)
		m.alarm(t)
		if len(m.script.records) > before {
			m.rang[t.group] = true
		}
		// Sweeps and regex resolution run in steps, so yield to other inputs.
		if alone || t.alarm == regexAlarm {
			return
		}
	}
}

func (m *Machine) alarm(t *timer) {
	if t.alarm == sweepAlarm {
		m.sweep()
		return
	}
	g := m.groups[t.group]
	if g == nil {
		return
	}
	switch t.alarm {
	case joinAlarm:
		m.joinTimeout(g)
	case syncAlarm:
		m.syncTimeout(g)
	case pendingAlarm:
		m.pendingTimeout(g, t.member)
	case sessionAlarm:
		if g.consumer != nil {
			m.fence(g, t.member)
			return
		}
		m.sessionTimeout(g, t.member)
	case revokeAlarm, rejoinAlarm, resyncAlarm:
		m.fence(g, t.member)
	case regexAlarm:
		m.resolve(g)
	}
}

// maxUnrecorded limits the groups that clients can create without a record. A client that is given a member ID
// rejoins within milliseconds; if the ID was evicted by then, it gets a new one.
const maxUnrecorded = 10_000

// noteUnrecorded tracks a group that has no records, only pending members or members joining for the first time.
func (m *Machine) noteUnrecorded(g *group) {
	if g.kept() || g.unrecorded != 0 {
		return
	}
	m.unrecorded = append(m.unrecorded, g)
	g.unrecorded = m.firstUnrecorded + uint64(len(m.unrecorded)) - 1
	for len(m.unrecorded) > maxUnrecorded {
		oldest := m.unrecorded[0]
		m.unrecorded[0] = nil
		m.unrecorded, m.firstUnrecorded = m.unrecorded[1:], m.firstUnrecorded+1
		if oldest == nil {
			continue
		}
		oldest.unrecorded = 0
		if c := oldest.classic; c != nil && len(c.members) == 0 && !oldest.kept() {
			m.forgetPending(c)
			oldest.endClassic()
			m.drop(oldest)
		}
	}
}

// release removes all volatile references to a group.
func (m *Machine) release(g *group) {
	if g.unrecorded >= m.firstUnrecorded {
		m.unrecorded[g.unrecorded-m.firstUnrecorded] = nil
	}
	g.unrecorded = 0
	m.unwatch(g)
	m.endJob(g.id)
}

// endTransaction writes a transaction marker. The log validates the producer and coordinator epochs: see
// [coordinator.Admitter].
func (m *Machine) endTransaction(to coordinator.Token, in Marker) {
	in.Producer.Sequence = record.NoSequence
	m.producer = &in.Producer
	m.marker = &coordinator.Marker{Committed: in.Committed, CoordinatorEpoch: in.CoordinatorEpoch, TransactionVersion: in.TransactionVersion}
	m.reply(to, wire.None)
}

// randomBytes fills the id of a new member.
func (m *Machine) randomBytes() (b [16]byte) {
	for i := 0; i < len(b); i += 8 {
		v := m.opts.Rand.Uint64()
		for j := range 8 {
			b[i+j] = byte(v >> (8 * j))
		}
	}
	return b
}

// newClassicID generates a member ID as Kafka does: an identifying prefix and a random UUID. The prefix comes from
// the client and is truncated to keep the ID within the maximum string length.
func (m *Machine) newClassicID(prefix string) string {
	b := m.randomBytes()
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // RFC 4122, version 4.
	h := hex.EncodeToString(b[:])
	const rest = 1 + 36
	return prefix[:min(len(prefix), maxText-rest)] + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// maxText is the most bytes that a string may have on the wire.
const maxText = 1<<15 - 1

// newConsumerID generates a member ID for a client that sent none (ConsumerGroupHeartbeat version 0, and classic
// members of a consumer group). It is a UUID in Kafka's format, which never starts with a dash.
func (m *Machine) newConsumerID() string {
	for {
		b := m.randomBytes()
		b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
		if id := model.UUID(b).String(); id[0] != '-' {
			return id
		}
	}
}
