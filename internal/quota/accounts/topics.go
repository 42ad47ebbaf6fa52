package accounts

import "maps"

const (
	// maxTopics limits the topics of all accounts together to about 25 MB. Beyond it, an account gets no more than
	// minAccountTopics, so that clients that read thousands of topics do not hide the others.
	maxTopics        = 100_000
	minAccountTopics = 4
	// topicExpiry is the number of seconds for which a report shows that a client has used a topic.
	topicExpiry = buckets * longBucket
)

// traffic is a client's use of a topic within one second.
type traffic struct {
	produces, fetches           bool
	producedBytes, fetchedBytes int64
}

// topicUse is a client's use of a topic over time.
type topicUse struct {
	lastProduce, lastFetch int64 // In Unix seconds.
	bytes                  history[topicBytes]
}

type topicBytes struct{ produced, fetched int64 }

func (u *topicUse) add(second int64, t *traffic) {
	if t.produces {
		u.lastProduce = max(u.lastProduce, second)
	}
	if t.fetches {
		u.lastFetch = max(u.lastFetch, second)
	}
	u.addBytes(second/recentBucket, &topicBytes{t.producedBytes, t.fetchedBytes})
}

func (u *topicUse) addBytes(period int64, b *topicBytes) {
	if sum := u.bytes.at(period); sum != nil {
		sum.produced += b.produced
		sum.fetched += b.fetched
	}
}

func (u *topicUse) merge(other *topicUse, now int64) {
	u.lastProduce, u.lastFetch = max(u.lastProduce, other.lastProduce), max(u.lastFetch, other.lastFetch)
	other.bytes.each(now/recentBucket, u.addBytes)
}

// addTo adds the use to a report's entry.
func (u *topicUse) addTo(t *Topic, now int64) {
	t.Produces = t.Produces || now-u.lastProduce < topicExpiry
	t.Fetches = t.Fetches || now-u.lastFetch < topicExpiry
	u.bytes.each(now/recentBucket, func(_ int64, b *topicBytes) {
		t.ProducedBytes += b.produced
		t.FetchedBytes += b.fetched
	})
}

func (u *topicUse) hasExpired(now int64) bool {
	return now-max(u.lastProduce, u.lastFetch) >= topicExpiry
}

// topicUses has the topics of one account.
type topicUses struct {
	byName map[string]*topicUse
	pruned int64 // When the expired topics were last removed, in Unix seconds.
}

// of returns the use of a topic, or nil if there is no room for another topic.
func (s *topicUses) of(t *Table, name string, now int64) *topicUse {
	s.prune(t, now)
	if u := s.byName[name]; u != nil {
		return u
	}
	if len(s.byName) >= minAccountTopics && t.topics.Load() >= maxTopics {
		return nil
	}
	if s.byName == nil {
		s.byName = map[string]*topicUse{}
	}
	u := new(topicUse)
	s.byName[name] = u
	t.topics.Add(1)
	return u
}

// prune removes the expired topics, at most once a minute.
func (s *topicUses) prune(t *Table, now int64) {
	if now/longBucket == s.pruned/longBucket {
		return
	}
	s.pruned = now
	before := len(s.byName)
	maps.DeleteFunc(s.byName, func(_ string, u *topicUse) bool { return u.hasExpired(now) })
	t.topics.Add(int64(len(s.byName) - before))
}

// take removes and returns all topics.
func (s *topicUses) take(t *Table) map[string]*topicUse {
	all := s.byName
	s.byName = nil
	t.topics.Add(-int64(len(all)))
	return all
}
