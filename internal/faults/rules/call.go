package rules

import (
	"cmp"

	"github.com/barnabas-log/barnabas/wire"
)

// call is what rules know of a request.
type call struct {
	*connection
	api
	version  int16
	clientID string
	groups   []string
	topics   topics
	// failsInResponse means that the broker handles the request even if a rule fails it. See onlyReads.
	failsInResponse bool
	failed          *Rule // The rule whose error goes into the broker's response.
}

// canCarry reports whether the response has a place for an error. Metadata without topics, for example, has none.
func (c *call) canCarry(e wire.ErrorCode) bool {
	return !c.hasTopics || len(c.topics) > 0 || failsWholeRequest(c.key, e)
}

// topics holds topics by the result of nameOf.
type topics map[string]*topic

// topic has a name or an id, as in the request.
type topic struct {
	name string
	id   wire.UUID
	// partitions is true for those whose records a share consumer acknowledges in the request.
	partitions map[int32]bool
}

func (n *connection) nameOf(name string, id wire.UUID) string {
	if name != "" {
		return name
	}
	return cmp.Or(n.topicName(id), string(id[:]))
}

// add adds a topic and partitions of it to the call.
func (c *call) add(name string, id wire.UUID, partitions ...int32) *topic {
	key := c.nameOf(name, id)
	if c.topics[key] == nil {
		c.topics[key] = &topic{name, id, map[int32]bool{}}
	}
	for _, p := range partitions {
		c.topics[key].partitions[p] = false
	}
	return c.topics[key]
}

func (c *call) forget(name string, id wire.UUID, partitions []int32) {
	t := c.add(name, id)
	for _, p := range partitions {
		delete(t.partitions, p)
	}
	if len(t.partitions) == 0 {
		delete(c.topics, c.nameOf(name, id))
	}
}

// clone returns the partitions without their acknowledgements.
func (all topics) clone() topics {
	cloned := topics{}
	for key, t := range all {
		cloned[key] = &topic{t.name, t.id, map[int32]bool{}}
		for p := range t.partitions {
			cloned[key].partitions[p] = false
		}
	}
	return cloned
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func (n *connection) describe(a api, h wire.RequestHeader, q wire.Request) *call {
	c := &call{connection: n, api: a, version: h.Version, clientID: text(h.ClientID), groups: groupsOf(q), topics: topics{}}
	c.failsInResponse = onlyReads(h.Key)
	switch q := q.(type) {
	case *wire.ProduceRequest:
		for _, t := range q.TopicData {
			for _, p := range t.PartitionData {
				c.add(t.Name, t.TopicID, p.Index)
			}
		}
	case *wire.FetchRequest:
		c.followFetchSession(q)
	case *wire.ShareFetchRequest:
		c.followShareSession(q)
	case *wire.MetadataRequest: // It creates the topics that it names.
		c.failsInResponse = len(q.Topics) == 0
		for _, t := range q.Topics {
			c.add(text(t.Name), t.TopicID)
		}
	case *wire.OffsetCommitRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				c.add(t.Name, t.TopicID, p.PartitionIndex)
			}
		}
	case *wire.TxnOffsetCommitRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				c.add(t.Name, t.TopicID, p.PartitionIndex)
			}
		}
	case *wire.ShareAcknowledgeRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				c.add("", t.TopicID, p.PartitionIndex)
			}
		}
	case *wire.AddPartitionsToTxnRequest: // Only brokers send later versions.
		for _, t := range q.V3AndBelowTopics {
			c.add(t.Name, wire.UUID{}, t.Partitions...)
		}
	}
	return c
}

// addTopicsOf adds the topics of a read, whose request may have asked for all of them.
func (c *call) addTopicsOf(r wire.Response) {
	switch r := r.(type) {
	case *wire.FetchResponse: // The session may have begun on an earlier connection.
		for _, t := range r.Responses {
			for _, p := range t.Partitions {
				c.add(t.Topic, t.TopicID, p.PartitionIndex)
			}
		}
	case *wire.ListOffsetsResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				c.add(t.Name, wire.UUID{}, p.PartitionIndex)
			}
		}
	case *wire.MetadataResponse:
		for _, t := range r.Topics {
			c.add(text(t.Name), t.TopicID)
		}
	case *wire.OffsetFetchResponse:
		for _, t := range r.Topics {
			c.add(t.Name, wire.UUID{})
		}
		for _, g := range r.Groups {
			for _, t := range g.Topics {
				c.add(t.Name, t.TopicID)
			}
		}
	}
}

func (c *call) followFetchSession(q *wire.FetchRequest) {
	if q.SessionEpoch > 0 {
		c.topics = c.fetched
	}
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			c.add(t.Topic, t.TopicID, p.Partition)
		}
	}
	for _, t := range q.ForgottenTopicsData {
		c.forget(t.Topic, t.TopicID, t.Partitions)
	}
	c.fetched = c.topics.clone()
}

func (c *call) followShareSession(q *wire.ShareFetchRequest) {
	if q.ShareSessionEpoch > 0 {
		c.topics = c.shared
	}
	addRequested := func() {
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				c.add("", t.TopicID).partitions[p.PartitionIndex] = len(p.AcknowledgementBatches) > 0
			}
		}
	}
	addRequested()
	for _, t := range q.ForgottenTopicsData {
		c.forget("", t.TopicID, t.Partitions)
	}
	c.shared = c.topics.clone()
	addRequested() // A partition that leaves the session may still carry acknowledgements.
}

func groupsOf(q wire.Request) []string {
	var group string
	switch q := q.(type) {
	case *wire.FindCoordinatorRequest:
		if q.KeyType == 0 {
			return append([]string{q.CoordinatorKey}, q.CoordinatorKeys...)
		}
	case *wire.OffsetFetchRequest:
		groups := []string{q.GroupID}
		for _, g := range q.Groups {
			groups = append(groups, g.GroupID)
		}
		return groups
	case *wire.JoinGroupRequest:
		group = q.GroupID
	case *wire.SyncGroupRequest:
		group = q.GroupID
	case *wire.HeartbeatRequest:
		group = q.GroupID
	case *wire.LeaveGroupRequest:
		group = q.GroupID
	case *wire.ConsumerGroupHeartbeatRequest:
		group = q.GroupID
	case *wire.StreamsGroupHeartbeatRequest:
		group = q.GroupID
	case *wire.ShareGroupHeartbeatRequest:
		group = q.GroupID
	case *wire.OffsetCommitRequest:
		group = q.GroupID
	case *wire.AddOffsetsToTxnRequest:
		group = q.GroupID
	case *wire.TxnOffsetCommitRequest:
		group = q.GroupID
	case *wire.ShareFetchRequest:
		group = text(q.GroupID)
	case *wire.ShareAcknowledgeRequest:
		group = text(q.GroupID)
	}
	return []string{group}
}
