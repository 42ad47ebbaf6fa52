package kafkaapi

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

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
