package leaders

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// noSession is the session epoch of a request that ends its session, if it has one.
const noSession = -1

// session is the client's side of a fetch session (KIP-227). A request lists only the partitions that have changed, so
// that idle ones cost nothing.
type session struct {
	id, epoch int32
	// version is the highest Fetch version of the session, which must not switch between topic names and ids.
	version   int16
	tasks     map[model.Partition]*task
	names     map[model.TopicID]string
	changed   []*task
	forgotten map[model.Partition]model.TopicID
	// isRanked means that requests list all partitions by priority, without a session. rounds counts those requests.
	isRanked bool
	rounds   int
	// defersBacklog means that ranked requests leave out the partitions with a backlog.
	defersBacklog bool
}

func newSession() session {
	return session{tasks: map[model.Partition]*task{}, names: map[model.TopicID]string{}, forgotten: map[model.Partition]model.TopicID{}}
}

func (s *session) add(t *task) {
	_, wasForgotten := s.forgotten[t.id]
	// Start a new session if the source's session may already have this partition. It would then list the partition only
	// after a change, but the new task needs a response. A topic without an id also needs a new session, with an older
	// Fetch version.
	needsTopicNames := t.route.topicID.IsZero() && s.version > mirror.LastFetchByName
	if wasForgotten || s.tasks[t.id] != nil || needsTopicNames {
		s.epoch = 0
	}
	s.tasks[t.id], s.names[t.route.topicID], s.changed = t, t.id.Topic, append(s.changed, t)
}

func (s *session) remove(t *task) {
	delete(s.tasks, t.id)
	s.forgotten[t.id] = t.route.topicID
}

func (s *session) taskOf(topic *wire.FetchResponseFetchableTopicResponse, index int32) *task {
	return s.tasks[model.Partition{Topic: cmp.Or(topic.Topic, s.names[topic.TopicID]), Index: index}]
}

// request returns the next request.
func (s *session) request(maxBytes int32) wire.Request {
	if s.isRanked {
		s.epoch = 0
	}
	if s.epoch == 0 {
		s.restart()
	}
	q := wire.NewFetchRequest()
	q.SessionID, q.SessionEpoch, q.MinBytes, q.MaxBytes, q.MaxWaitMs = s.id, s.epoch, 1, maxBytes, int32(pollInterval.Milliseconds())
	if s.isRanked {
		q.SessionEpoch = noSession
		s.order()
	}
	positions := map[string]int{}
	for _, t := range s.changed {
		if s.tasks[t.id] != t {
			continue
		}
		if isUnchanged := s.epoch != 0 && t.sessionOffset == t.state.FetchOffset(); isUnchanged {
			continue
		}
		if at, ok := positions[t.id.Topic]; !ok || s.isRanked && at != len(q.Topics)-1 {
			positions[t.id.Topic] = len(q.Topics)
			q.Topics = append(q.Topics, wire.FetchRequestFetchTopic{Topic: t.id.Topic, TopicID: t.route.topicID})
		}
		t.sessionOffset = t.state.FetchOffset()
		p := wire.Extend(&q.Topics[positions[t.id.Topic]].Partitions)
		p.Partition, p.FetchOffset, p.CurrentLeaderEpoch = t.id.Index, int64(t.sessionOffset), int32(t.route.epoch)
		p.PartitionMaxBytes = maxPartitionBytes
	}
	for p, topicID := range s.forgotten {
		x := wire.Extend(&q.ForgottenTopicsData)
		x.Topic, x.TopicID, x.Partitions = p.Topic, topicID, []int32{p.Index}
	}
	clear(s.forgotten)
	s.changed = s.changed[:0]
	return wire.UpTo{Request: q, Version: s.version}
}

// restart prepares a full request, which begins a new session. If the source has no room for a session, every request is
// a full one. The map's random order then keeps any partition from being starved.
func (s *session) restart() {
	clear(s.forgotten)
	s.changed, s.version = slices.AppendSeq(s.changed[:0], maps.Values(s.tasks)), math.MaxInt16
	if slices.ContainsFunc(s.changed, func(t *task) bool { return t.route.topicID.IsZero() }) {
		s.version = mirror.LastFetchByName
	}
}

// advance updates the session's id and epoch from a response. It reports whether the response reflects the state of the
// partitions, which a failed or throttled one may not.
func (s *session) advance(r *wire.FetchResponse) bool {
	if s.id = r.SessionID; r.ErrorCode != 0 || s.id == 0 {
		s.epoch = 0
	} else {
		s.epoch = max(s.epoch+1, 1) // The epoch wraps to 1.
	}
	return r.ErrorCode == 0 && (len(r.Responses) > 0 || r.ThrottleTimeMs == 0 && s.id != 0)
}
