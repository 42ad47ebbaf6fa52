package kafkaapi

import (
	"errors"
	"fmt"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// electLeaders runs leader elections for the named partitions, or for all. In the latter case, partitions that need
// no election are omitted from the response.
func (h *topicHandler) electLeaders(c *call, q *wire.ElectLeadersRequest) wire.Response {
	r := wire.NewElectLeadersResponse()
	how := controller.Election(q.ElectionType)
	if how != controller.Preferred && how != controller.Unclean {
		return unknownElection(r, q)
	}
	if q.TopicPartitions != nil && len(q.TopicPartitions) == 0 {
		return r
	}
	image, err := h.controller.controllerImage(c, q.TimeoutMs)
	if err != nil {
		return electionErrors(c, q, h.responder.codeOf(err, c))
	}
	parts := electionParts(q, image)
	broken := map[model.Partition]bool{}
	for _, p := range parts {
		if h.brokenPartition(p) {
			broken[p] = true
		}
	}
	errs := make([]error, len(parts))
	err = h.controller.propose(c, h.controller.remainingTimeout(c, q.TimeoutMs), func(image *metadata.Image) ([]metadata.Record, error) {
		records, each := h.rules.ElectLeaders(image, how, parts, func(p model.Partition) bool { return broken[p] })
		copy(errs, each)
		return records, nil
	})
	if err != nil {
		return electionErrors(c, q, h.responder.codeOf(err, c))
	}
	if how == controller.Preferred {
		h.awaitHandovers(c, parts, errs, q.TimeoutMs)
	}
	h.addElectionResults(c, q, r, parts, errs)
	return r
}

func unknownElection(r *wire.ElectLeadersResponse, q *wire.ElectLeadersRequest) wire.Response {
	r.ErrorCode = int16(wire.InvalidRequest)
	for i := range q.TopicPartitions {
		x := wire.Extend(&r.ReplicaElectionResults)
		x.Topic = q.TopicPartitions[i].Topic
		for _, p := range q.TopicPartitions[i].Partitions {
			y := wire.Extend(&x.PartitionResult)
			y.PartitionID, y.ErrorCode = p, int16(wire.InvalidRequest)
			y.ErrorMessage = new(fmt.Sprintf("Unknown election type %d", q.ElectionType))
		}
	}
	return r
}

// electionErrors returns code for every named partition.
func electionErrors(c *call, q *wire.ElectLeadersRequest, code int16) wire.Response {
	r := wire.NewElectLeadersResponse()
	if c.Version > 0 {
		r.ErrorCode = code
	}
	for i := range q.TopicPartitions {
		x := wire.Extend(&r.ReplicaElectionResults)
		x.Topic = q.TopicPartitions[i].Topic
		for _, p := range q.TopicPartitions[i].Partitions {
			y := wire.Extend(&x.PartitionResult)
			y.PartitionID, y.ErrorCode, y.ErrorMessage = p, code, nil
		}
	}
	return r
}

// electionParts returns the partitions that the request names, or all partitions if the list is null.
func electionParts(q *wire.ElectLeadersRequest, image *metadata.Image) []model.Partition {
	if q.TopicPartitions == nil {
		return everyPartition(image)
	}
	var parts []model.Partition
	for i := range q.TopicPartitions {
		topic := strings.Clone(q.TopicPartitions[i].Topic)
		for _, p := range q.TopicPartitions[i].Partitions {
			parts = append(parts, model.Partition{Topic: topic, Index: p})
		}
	}
	return parts
}

func everyPartition(image *metadata.Image) []model.Partition {
	parts := make([]model.Partition, 0, image.PartitionCount())
	image.Topics("", func(t *metadata.Topic) bool {
		for i := range t.Partitions {
			parts = append(parts, model.Partition{Topic: t.Name, Index: int32(i)})
		}
		return true
	})
	return parts
}

// brokenPartition reports whether this node's replica cannot serve.
func (h *topicHandler) brokenPartition(p model.Partition) bool {
	replica, err := h.replicas.Partition(p)
	return err != nil || replica.Err() != nil
}

// addElectionResults adds the results in request order, or in topic order if the request was for all partitions.
func (h *topicHandler) addElectionResults(c *call, q *wire.ElectLeadersRequest, r *wire.ElectLeadersResponse, parts []model.Partition, errs []error) {
	next := 0
	add := func(topic string, count int) {
		x := wire.Extend(&r.ReplicaElectionResults)
		x.Topic = topic
		for ; count > 0; count-- {
			err := errs[next]
			if q.TopicPartitions != nil || !errors.Is(err, wire.ElectionNotNeeded) {
				y := wire.Extend(&x.PartitionResult)
				y.PartitionID, y.ErrorCode, y.ErrorMessage = parts[next].Index, h.responder.codeOf(err, c), message(err)
			}
			next++
		}
	}
	for i := range q.TopicPartitions {
		add(q.TopicPartitions[i].Topic, len(q.TopicPartitions[i].Partitions))
	}
	for q.TopicPartitions == nil && next < len(parts) {
		end := next
		for end < len(parts) && parts[end].Topic == parts[next].Topic {
			end++
		}
		add(parts[next].Topic, end-next)
	}
}
