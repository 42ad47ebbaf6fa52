package kafkaapi

import (
	"errors"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// createTopics creates topics, or only validates the request.
func (s *session) createTopics(c *call, q *wire.CreateTopicsRequest) wire.Response {
	r := wire.NewCreateTopicsResponse()
	specs := make([]controller.TopicSpec, 0, len(q.Topics))
	named := make(map[string]int, len(q.Topics))
	for i := range q.Topics {
		named[q.Topics[i].Name]++
	}
	for i := range q.Topics {
		if named[q.Topics[i].Name] == 1 && !s.mayCreate(c, q.Topics[i].Name) { // The controller rejects duplicates regardless of authorization.
			x := wire.Extend(&r.Topics)
			x.Name, x.ErrorCode, x.ErrorMessage = q.Topics[i].Name, int16(wire.TopicAuthorizationFailed), new("Authorization failed.")
			continue
		}
		specs = append(specs, topicSpec(&q.Topics[i]))
	}
	if len(specs) == 0 && len(q.Topics) > 0 {
		return r
	}
	var created []controller.TopicCreated
	changes := s.mutations(c, strictCreate)
	defer changes.end(c)
	rules := changes.rules()
	if len(specs) == 1 && controller.IsInternalTopic(specs[0].Name) && c.envelope == nil && s.isNode() {
		rules = s.opts.Rules // A quota would mute the connection that carries the node's heartbeats.
	}
	err := s.propose(q.TimeoutMs, func(image *metadata.Image) (records []metadata.Record, err error) {
		records, created, err = rules.CreateTopics(image, specs)
		if q.ValidateOnly {
			records = nil
		}
		return records, err
	})
	if err != nil { // No topic was created.
		for i := range specs {
			x := wire.Extend(&r.Topics)
			x.Name, x.ErrorCode, x.ErrorMessage = specs[i].Name, s.codeOf(err, c), message(err)
		}
		return r
	}
	for i := range created {
		s.topicCreated(c, &created[i], wire.Extend(&r.Topics))
	}
	return r
}

// The first versions of requests that change topics whose clients know
// THROTTLING_QUOTA_EXCEEDED (KIP-599).
const (
	strictCreate           = 6
	strictDelete           = 5
	strictCreatePartitions = 3
)

// topicSpec converts a requested topic. The result does not alias the frame.
func topicSpec(t *wire.CreateTopicsRequestCreatableTopic) controller.TopicSpec {
	spec := controller.TopicSpec{Name: strings.Clone(t.Name), Partitions: t.NumPartitions, Replication: t.ReplicationFactor}
	for _, a := range t.Assignments {
		x := controller.ReplicaAssignment{Partition: a.PartitionIndex}
		for _, id := range a.BrokerIDs {
			x.Nodes = append(x.Nodes, model.NodeID(id))
		}
		spec.Assignment = append(spec.Assignment, x)
	}
	for _, o := range t.Configs {
		x := config.Override{Name: strings.Clone(o.Name)}
		if o.Value != nil {
			x.Value = new(strings.Clone(*o.Value))
		}
		spec.Configs = append(spec.Configs, x)
	}
	return spec
}

func (s *session) topicCreated(c *call, t *controller.TopicCreated, out *wire.CreateTopicsResponseCreatableTopicResult) {
	out.Name = t.Name
	if t.Err != nil {
		out.ErrorCode, out.ErrorMessage = s.codeOf(t.Err, c), message(t.Err)
		return
	}
	out.ErrorMessage, out.TopicID = nil, t.ID
	if c.Version < 5 {
		return
	}
	if !s.decide(c, acl.DescribeConfigs, acl.Topic, t.Name).Allowed {
		out.TopicConfigErrorCode = int16(wire.TopicAuthorizationFailed)
		return
	}
	out.NumPartitions, out.ReplicationFactor = t.Partitions, t.Replication
	for _, e := range config.DescribeTopic(s.configs.In(s.opts.Metadata.Image()), t.Configs) {
		x := wire.Extend(&out.Configs)
		x.Name, x.Value, x.ReadOnly, x.IsSensitive, x.ConfigSource = e.Name, e.Value, e.ReadOnly, e.Sensitive, int8(e.Source)
		if text, ok := t.Configs[e.Name]; ok {
			x.Value = &text // As written; DescribeConfigs normalizes it.
		}
	}
}

// deletion is one topic of a DeleteTopics request.
type deletion struct {
	name   *string
	id     model.TopicID
	err    error
	byName bool // The id was looked up.
	merged bool // Its result is reported under its name.
}

// deleteTopics deletes topics by name or, from version 6 on, by ID. All valid deletions are one metadata change.
func (s *session) deleteTopics(c *call, q *wire.DeleteTopicsRequest) wire.Response {
	var asked []deletion
	for i := range q.TopicNames {
		asked = append(asked, deletion{name: &q.TopicNames[i]})
	}
	for i := range q.Topics {
		asked = append(asked, deletion{name: q.Topics[i].Name, id: q.Topics[i].TopicID})
	}
	if !s.opts.Config.DeleteTopics {
		return s.deleted(c, asked, deletionDisabled(c.Version))
	}
	if q.TimeoutMs <= 0 {
		return s.deleted(c, asked, wire.RequestTimedOut) // Kafka times out before it looks up any topic.
	}
	image, err := s.decidedImage(q.TimeoutMs)
	if err != nil {
		return s.deleted(c, asked, err)
	}
	asked = s.resolveDeletions(c, asked, image)
	var ids []model.TopicID
	for i := range asked {
		if asked[i].err == nil {
			ids = append(ids, asked[i].id)
		}
	}
	if len(ids) == 0 {
		return s.deleted(c, asked, nil)
	}
	changes := s.mutations(c, strictDelete)
	defer changes.end(c)
	refused := map[model.TopicID]error{}
	err = s.propose(s.left(c, q.TimeoutMs), func(image *metadata.Image) ([]metadata.Record, error) {
		records, errs := changes.rules().DeleteTopics(image, ids)
		for i, id := range ids {
			refused[id] = errs[i]
		}
		return records, nil
	})
	for i := range asked {
		if d := &asked[i]; d.err == nil && err == nil {
			if d.err = refused[d.id]; d.byName && errors.Is(d.err, controller.ErrUnknownTopicID) {
				d.err = unknownTopic() // Another request deleted it first.
			}
		}
	}
	return s.deleted(c, asked, err)
}

// deletionDisabled returns TOPIC_DELETION_DISABLED, or INVALID_REQUEST for versions that predate it.
func deletionDisabled(version int16) error {
	if version < 3 {
		return wire.InvalidRequest
	}
	return wire.TopicDeletionDisabled
}

// deleted builds the response. err applies to all topics without their own error.
func (s *session) deleted(c *call, asked []deletion, err error) wire.Response {
	r := wire.NewDeleteTopicsResponse()
	for i := range asked {
		d := &asked[i]
		if d.err == nil {
			d.err = err
		}
		x := wire.Extend(&r.Responses)
		x.Name, x.TopicID = d.name, d.id
		if d.err != nil {
			x.ErrorCode, x.ErrorMessage = s.codeOf(d.err, c), message(d.err)
		}
	}
	return r
}

// resolveDeletions resolves the topics and rejects unknown and duplicate ones, which are not deleted.
func (s *session) resolveDeletions(c *call, asked []deletion, image *metadata.Image) []deletion {
	var (
		refused, byID, byName []deletion
		ids                   places[model.TopicID]
		names                 places[string]
	)
	for _, d := range asked {
		switch {
		case d.name != nil && !d.id.IsZero():
			d.err = invalidRequest("You may not specify both topic name and topic id.")
			refused = append(refused, d)
		case d.name == nil && d.id.IsZero():
			d.err = invalidRequest("Neither topic name nor id were specified.")
			refused = append(refused, d)
		case d.name == nil:
			if at, isNew := ids.at(d.id); isNew {
				byID = append(byID, d)
			} else {
				byID[at].err = invalidRequest("Duplicate topic id.")
			}
		default:
			if at, isNew := names.at(*d.name); isNew {
				byName = append(byName, d)
			} else {
				byName[at].err = invalidRequest("Duplicate topic name.")
			}
		}
	}
	for i := range byID {
		s.findName(c, &byID[i], image)
	}
	for i := range byName {
		d := &byName[i]
		if s.findID(c, d, image); d.err != nil {
			continue
		}
		if at, isNew := ids.at(d.id); !isNew {
			d.err = invalidRequest("The provided topic name maps to an ID that was already supplied.")
			byID[at].merged = true
		}
	}
	byID = slices.DeleteFunc(byID, func(d deletion) bool { return d.merged })
	return slices.Concat(refused, byID, byName)
}

// findName resolves a topic ID. It withholds the name if the caller may not describe the topic.
func (s *session) findName(c *call, d *deletion, image *metadata.Image) {
	if d.err != nil {
		return
	}
	t := image.TopicByID(d.id)
	if t == nil {
		d.err = &controller.Rejection{Cause: controller.ErrUnknownTopicID, Message: wire.UnknownTopicID.Message()}
		return
	}
	all := s.mayAny(c, acl.Delete, t.Name)
	if !all && !s.mayTopic(c, acl.Describe, t.Name) {
		d.err = deniedTopic()
		return
	}
	if d.name = &t.Name; !all && !s.mayTopic(c, acl.Delete, t.Name) {
		d.err = deniedTopic()
	}
}

func unknownTopic() error {
	return &controller.Rejection{Cause: controller.ErrUnknownTopic, Message: wire.UnknownTopicOrPartition.Message()}
}

func deniedTopic() error {
	return &controller.Rejection{Cause: wire.TopicAuthorizationFailed, Message: wire.TopicAuthorizationFailed.Message()}
}

func (s *session) findID(c *call, d *deletion, image *metadata.Image) {
	if d.err != nil {
		return
	}
	t, all := image.Topic(*d.name), s.mayAny(c, acl.Delete, *d.name)
	switch {
	case !all && (!s.mayTopic(c, acl.Describe, *d.name) || t != nil && !s.mayTopic(c, acl.Delete, t.Name)):
		d.err = deniedTopic()
	case t == nil:
		d.err = unknownTopic()
	default:
		d.id, d.byName = t.ID, true
	}
}
