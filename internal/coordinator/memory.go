package coordinator

import "sync/atomic"

// Memory is the budget for all coordinator state on a node: groups, members, offsets and transactional IDs. Clients
// can grow that state with valid requests, so all shards share one limit.
//
// Machines report the approximate cost of each change. At the limit they reject growth, but existing work
// continues: known members, commits to known partitions, leaving, deleting and ending transactions. A fifth is
// reserved for the growth of existing entries, so that a client that keeps creating groups cannot stop other
// groups' members from rejoining. Loading a log ignores the limit, because its contents were already accepted.
//
// The limit hits its cause first. While transactional ids hold most of the memory, groups get half of the reserve for new
// entries too. Nor do they pay for the excess that a failover has loaded.
type Memory struct {
	limit      int64
	held       atomic.Int64
	heldByIDs  atomic.Int64
	inherited  atomic.Int64 // How far loading has taken held past the limit for new entries.
	rejections atomic.Uint64
	queued     atomic.Int64 // The memory of inputs that are queued for shards.
}

// minQueueBytes is the minimum budget for queued inputs, enough for a few large requests.
const minQueueBytes = 16 << 20

// enqueue reports whether an input fits the budget for queued inputs. An input is always accepted if its size is
// zero or nothing else is queued.
func (m *Memory) enqueue(bytes int) bool {
	n := int64(bytes)
	if all := m.queued.Add(n); n > 0 && all > n && m.limit > 0 && all > max(m.limit/4, minQueueBytes) {
		m.queued.Add(-n)
		return false
	}
	return true
}

func (m *Memory) dequeue(bytes int) { m.queued.Add(-int64(bytes)) }

// NewMemory returns a budget of limit bytes; 0 means no limit.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

// Limit is how many bytes may be held; 0 is no limit.
func (m *Memory) Limit() int64 { return m.limit }

// Held is how many bytes are held, roughly.
func (m *Memory) Held() int64 { return m.held.Load() }

// HeldByIDs is the part of Held that transactional ids take.
func (m *Memory) HeldByIDs() int64 { return m.heldByIDs.Load() }

// Rejections returns how often the limit has caused a rejection.
func (m *Memory) Rejections() uint64 { return m.rejections.Load() }

// Share returns a share for one shard.
func (m *Memory) Share() *Share { return &Share{budget: m} }

// newEntryLimit returns the usage from which new entries are rejected.
func (m *Memory) newEntryLimit() int64 { return m.limit - m.limit/5 }

func (m *Memory) excess() int64 { return max(0, m.held.Load()-m.newEntryLimit()) }

// Share tracks one shard's use of the memory budget. Only the shard's goroutine may use it. A nil Share counts
// nothing and has no limit.
type Share struct {
	budget *Memory
	held   int64
	forIDs bool
}

// ForTransactionalIDs marks an empty share as that of a transaction coordinator's shard, and returns it.
func (s *Share) ForTransactionalIDs() *Share {
	s.forIDs = true
	return s
}

// loaded is called when the shard has loaded its log.
func (s *Share) loaded() {
	m := s.budget
	m.inherited.Add(s.held)
	m.trimInherited()
}

func (m *Memory) trimInherited() {
	for was := m.inherited.Load(); was > m.excess() && !m.inherited.CompareAndSwap(was, m.excess()); {
		was = m.inherited.Load()
	}
}

// Add charges bytes, or releases them if negative.
func (s *Share) Add(bytes int) {
	if s == nil || bytes == 0 {
		return
	}
	s.held += int64(bytes)
	s.budget.held.Add(int64(bytes))
	if s.forIDs {
		s.budget.heldByIDs.Add(int64(bytes))
	}
	s.budget.trimInherited()
}

// Fits reports whether the budget has room for another bytes bytes. known is true if an existing entry grows, and
// false for a new entry. Shards check concurrently, so the total may exceed the limit by one request per shard.
func (s *Share) Fits(bytes int, known bool) bool {
	if s == nil || bytes <= 0 || s.budget.limit <= 0 {
		return true
	}
	m := s.budget
	held, limit := m.held.Load(), m.newEntryLimit()
	if !s.forIDs && m.heldByIDs.Load() > held/2 {
		held, limit = held-m.inherited.Load(), m.limit-m.limit/10
	}
	if known {
		limit = m.limit
	}
	if held+int64(bytes) <= limit {
		return true
	}
	s.budget.rejections.Add(1)
	return false
}

// Release releases all of the share's bytes.
func (s *Share) Release() {
	if s != nil {
		s.Add(-int(s.held))
	}
}
