package accounts

import (
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// maxPendingTopics limits the topics that a Meter collects before it passes them on.
const maxPendingTopics = 32

// Meter counts for one connection. It is safe for concurrent use. The methods of a nil Meter count nothing.
type Meter struct {
	table        *Table
	account      atomic.Pointer[Account] // Nil until the client is identified.
	second       atomic.Int64            // The Unix second that the pending counts belong to. It changes under mu.
	unknownTopic atomic.Pointer[string]  // See SetUnknownTopic.

	mu struct {
		sync.Mutex
		pending Counts
		recent  history[Counts] // What the connection has passed on, which tells the hosts of a client id apart.
		topics  []pendingTopic
		// firstTopic backs topics while there is only one, which saves most requests a cache miss.
		firstTopic [1]pendingTopic
		details    details
		// The time between these two has yet to be counted as throttled.
		throttledFrom, throttledUntil time.Time
		// payer gets the counts. It is the client's account, or else that of all unauthenticated connections. It is nil for
		// a node, and after Close.
		payer       *Account
		isNew       bool // The connection has not been counted in Connects yet.
		hasNewFacts bool // The payer lacks the latest details.
	}
}

type pendingTopic struct {
	name string
	traffic
}

// Open returns the meter of a new connection, which the caller must close. A nil Table returns a nil Meter.
func (t *Table) Open(from netip.Addr, now time.Time) *Meter {
	if t == nil {
		return nil
	}
	m := &Meter{table: t}
	m.second.Store(now.Unix())
	m.mu.topics, m.mu.isNew, m.mu.hasNewFacts = m.mu.firstTopic[:0], true, true
	if from.IsValid() {
		m.mu.details.addresses = []netip.Addr{from}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m.mu.payer = t.acquireLocked(Unauthenticated, "")
	m.mu.payer.addConnections(1)
	t.meters[m] = struct{}{}
	return m
}

// Account returns the account of the connection's client, or nil if the client is not identified or is a node.
func (m *Meter) Account() *Account {
	if m == nil {
		return nil
	}
	return m.account.Load()
}

// Identify names the connection's client. The first client also pays for the handshake and the authentication.
func (m *Meter) Identify(user, client string, now time.Time) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Account() != nil {
		m.flushLocked()
		m.mu.recent = history[Counts]{}
	}
	m.countConnectLocked()
	t := m.table
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.acquireLocked(user, client)
	a.addConnections(1)
	m.leaveLocked(now)
	m.mu.payer, m.mu.hasNewFacts = a, true
	m.account.Store(a)
}

// Exempt stops counting until the next Identify, because the peer is another node.
func (m *Meter) Exempt(now time.Time) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.pending, m.mu.topics, m.mu.isNew = Counts{}, nil, false
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	m.leaveLocked(now)
}

// Close ends the connection.
func (m *Meter) Close(now time.Time) {
	if m == nil {
		return
	}
	m.Advance(now)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countConnectLocked()
	m.flushLocked()
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	m.leaveLocked(now)
	delete(m.table.meters, m)
}

func (m *Meter) countConnectLocked() {
	if m.mu.isNew {
		m.mu.isNew = false
		m.mu.pending.Connects++
	}
}

// leaveLocked releases the payer. The caller also holds the table's lock.
func (m *Meter) leaveLocked(now time.Time) {
	if a := m.mu.payer; a != nil {
		a.addConnections(-1)
		m.table.releaseLocked(a, now)
	}
	m.mu.payer = nil
	m.account.Store(nil)
}

// Advance dates what is counted from now on. The connection calls it before each piece of work.
func (m *Meter) Advance(now time.Time) {
	if m != nil && m.second.Load() != now.Unix() {
		m.advance(now)
	}
}

func (m *Meter) advance(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countThrottledLocked(now)
	m.beginSecondLocked(now)
}

func (m *Meter) beginSecondLocked(now time.Time) {
	if !m.mu.isNew { // The counts of a handshake wait for the client's name.
		m.flushLocked()
	}
	m.second.Store(now.Unix())
}

// SetThrottled says for how much longer a quota holds the connection back.
func (m *Meter) SetThrottled(now time.Time, left time.Duration) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countThrottledLocked(now)
	m.mu.throttledFrom, m.mu.throttledUntil = now, now.Add(left)
}

// countThrottledLocked counts throttle time in the seconds in which it has passed. Counted at once, a long wait would show
// as a peak and then as no throttle at all.
func (m *Meter) countThrottledLocked(now time.Time) {
	for from := &m.mu.throttledFrom; from.Before(m.mu.throttledUntil) && from.Before(now); {
		if from.Unix() != m.second.Load() {
			m.beginSecondLocked(*from)
		}
		passed := min(time.Second-time.Duration(from.Nanosecond()), m.mu.throttledUntil.Sub(*from), now.Sub(*from))
		m.mu.pending.Throttled, *from = m.mu.pending.Throttled+passed, from.Add(passed)
	}
}

// Add adds counts.
func (m *Meter) Add(c *Counts) {
	if m == nil {
		return
	}
	m.mu.Lock()
	m.mu.pending.Add(c)
	m.mu.Unlock()
}

// Produced counts records that the client has written to a topic. The topic must not alias a request.
func (m *Meter) Produced(topic string, bytes int) {
	m.addTraffic(topic, traffic{produces: true, producedBytes: int64(bytes)})
}

// Fetched counts a fetch from a topic, with or without records. The topic must not alias a request.
func (m *Meter) Fetched(topic string, bytes int) {
	m.addTraffic(topic, traffic{fetches: true, fetchedBytes: int64(bytes)})
}

func (m *Meter) addTraffic(topic string, t traffic) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := len(m.mu.topics) - 1; i >= 0; i-- {
		if p := &m.mu.topics[i]; p.name == topic {
			p.traffic = traffic{p.produces || t.produces, p.fetches || t.fetches, p.producedBytes + t.producedBytes, p.fetchedBytes + t.fetchedBytes}
			return
		}
	}
	if len(m.mu.topics) == maxPendingTopics {
		m.flushLocked()
	}
	m.mu.topics = append(m.mu.topics, pendingTopic{topic, t})
}

// SetLibrary records the client's software.
func (m *Meter) SetLibrary(name, version string) {
	m.updateDetails(&details{library: strings.Clone(shorten(name)), version: strings.Clone(shorten(version))})
}

// SetUnknownTopic records a valid topic name that the latest Metadata request has asked for in vain, or "" for none.
func (m *Meter) SetUnknownTopic(name string) {
	if m != nil {
		m.unknownTopic.Store(new(strings.Clone(name)))
	}
}

// Joined counts a request with which the client joins a group.
func (m *Meter) Joined(group string) {
	m.Add(&Counts{Joins: 1})
	if len(group) <= maxName { // ACLs could not be applied to a shortened name.
		m.updateDetails(&details{group: strings.Clone(group)})
	}
}

func (m *Meter) updateDetails(d *details) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.details.update(d)
	m.mu.hasNewFacts = true
}

// flush passes on what the meter has counted so far.
func (m *Meter) flush(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countThrottledLocked(now)
	m.flushLocked()
}

func (m *Meter) flushLocked() {
	if a := m.mu.payer; a != nil && (m.mu.pending != Counts{} || len(m.mu.topics) > 0 || m.mu.hasNewFacts) {
		m.payLocked(a)
	}
	m.mu.pending, m.mu.topics = Counts{}, m.mu.topics[:0]
}

func (m *Meter) payLocked(a *Account) {
	second := m.second.Load()
	addAt(&m.mu.recent, second/recentBucket, &m.mu.pending)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.activityLocked().add(second, &m.mu.pending)
	for i := range m.mu.topics {
		if use := a.mu.topics.of(m.table, m.mu.topics[i].name, second); use != nil {
			use.add(second, &m.mu.topics[i].traffic)
		}
	}
	// Repeating the details keeps the addresses of the busiest connections on the list.
	a.mu.details.update(&m.mu.details)
	m.mu.hasNewFacts = false
}
