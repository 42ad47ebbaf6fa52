package kafkaapi

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// createPartitions adds partitions to topics (KIP-195). Duplicate topic names are rejected.
func (h *topicHandler) createPartitions(c *call, q *wire.CreatePartitionsRequest) wire.Response {
	r := wire.NewCreatePartitionsResponse()
	defer h.auth.holdUses(c, r)()
	wants, repeated := morePartitions(q)
	for _, name := range repeated {
		h.createdPartitions(r, c, name, invalidRequest("Duplicate topic name."))
	}
	wants = slices.DeleteFunc(wants, func(w controller.PartitionIncrease) bool {
		if h.auth.authorizeTopic(c, acl.Alter, w.Topic) {
			return false
		}
		h.createdPartitions(r, c, w.Topic, wire.TopicAuthorizationFailed)
		return true
	})
	if len(wants) == 0 {
		return r
	}
	errs := make([]error, len(wants))
	changes := h.controller.mutations(c, strictCreatePartitions)
	defer changes.end(c)
	err := h.controller.propose(c, q.TimeoutMs, func(image *metadata.Image) ([]metadata.Record, error) {
		records, each, err := changes.rules().CreatePartitions(image, wants)
		if q.ValidateOnly {
			records = nil
		}
		copy(errs, each)
		return records, err
	})
	for i, w := range wants {
		if err != nil {
			errs[i] = err
		}
		h.createdPartitions(r, c, w.Topic, errs[i])
	}
	return r
}

func (h *topicHandler) createdPartitions(r *wire.CreatePartitionsResponse, c *call, topic string, err error) {
	x := wire.Extend(&r.Results)
	x.Name, x.ErrorCode, x.ErrorMessage = topic, h.responder.codeOf(err, c), message(err)
}

// morePartitions converts the request. The result does not alias the frame.
func morePartitions(q *wire.CreatePartitionsRequest) (wants []controller.PartitionIncrease, repeated []string) {
	var seen keyIndex[string]
	count := make([]int, 0, len(q.Topics))
	for i := range q.Topics {
		n, isNew := seen.at(q.Topics[i].Name)
		if isNew {
			count = append(count, 0)
		}
		count[n]++
	}
	for i := range q.Topics {
		t := &q.Topics[i]
		n, _ := seen.at(t.Name)
		switch {
		case count[n] == 1:
			wants = append(wants, morePartitionsOf(t))
		case count[n] > 1:
			repeated = append(repeated, strings.Clone(t.Name))
			count[n] = 0 // Report each duplicate once.
		}
	}
	return wants, repeated
}

func morePartitionsOf(t *wire.CreatePartitionsRequestCreatePartitionsTopic) controller.PartitionIncrease {
	m := controller.PartitionIncrease{Topic: strings.Clone(t.Name), Count: t.Count}
	if t.Assignments != nil {
		m.Assignment = make([][]model.NodeID, len(t.Assignments))
	}
	for i, a := range t.Assignments {
		m.Assignment[i] = nodeIDs(a.BrokerIDs)
	}
	return m
}

// nodeIDs converts broker IDs, keeping null distinct from empty.
func nodeIDs(ids []int32) []model.NodeID {
	if ids == nil {
		return nil
	}
	out := make([]model.NodeID, len(ids))
	for i, id := range ids {
		out[i] = model.NodeID(id)
	}
	return out
}
