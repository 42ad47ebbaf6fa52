package share

import (
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The five APIs of the share coordinator have the same shape but separate types. This file converts them to and from
// operations and results, so that routing, batching and retrying exist once.

// Operations splits a request of the share coordinator into one operation for each partition.
func Operations(q wire.Request) (ops []Operation) {
	add := func(k Key, s State) { ops = append(ops, Operation{q.Key(), k, s}) }
	switch q := q.(type) {
	case *wire.InitializeShareGroupStateRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(Key{q.GroupID, t.TopicID, p.Partition}, State{StateEpoch: p.StateEpoch, Start: model.Offset(p.StartOffset)})
			}
		}
	case *wire.ReadShareGroupStateRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(Key{q.GroupID, t.TopicID, p.Partition}, State{LeaderEpoch: model.Epoch(p.LeaderEpoch)})
			}
		}
	case *wire.WriteShareGroupStateRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(Key{q.GroupID, t.TopicID, p.Partition}, State{p.StateEpoch, model.Epoch(p.LeaderEpoch), model.Offset(p.StartOffset), p.DeliveryCompleteCount, fromWire(p.StateBatches)})
			}
		}
	case *wire.DeleteShareGroupStateRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(Key{q.GroupID, t.TopicID, p.Partition}, State{})
			}
		}
	case *wire.ReadShareGroupStateSummaryRequest:
		for _, t := range q.Topics {
			for _, p := range t.Partitions {
				add(Key{q.GroupID, t.TopicID, p.Partition}, State{LeaderEpoch: model.Epoch(p.LeaderEpoch)})
			}
		}
	}
	return ops
}

// Request joins operations of one API and one group into a request. There must be at least one.
func Request(ops []Operation) wire.Request {
	api, _ := wire.LookupAPI(ops[0].API)
	request, topics := api.NewRequest(), topicIndex{}
	for _, o := range ops {
		switch q := request.(type) {
		case *wire.InitializeShareGroupStateRequest:
			t := topicIn(&q.Topics, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			q.GroupID, t.TopicID, p.Partition = o.Group, o.Topic, o.Partition
			p.StateEpoch, p.StartOffset = o.StateEpoch, int64(o.Start)
		case *wire.ReadShareGroupStateRequest:
			t := topicIn(&q.Topics, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			q.GroupID, t.TopicID, p.Partition = o.Group, o.Topic, o.Partition
			p.LeaderEpoch = int32(o.LeaderEpoch)
		case *wire.WriteShareGroupStateRequest:
			t := topicIn(&q.Topics, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			q.GroupID, t.TopicID, p.Partition = o.Group, o.Topic, o.Partition
			p.StateEpoch, p.LeaderEpoch, p.StartOffset = o.StateEpoch, int32(o.LeaderEpoch), int64(o.Start)
			p.DeliveryCompleteCount, p.StateBatches = o.Complete, appendWire(p.StateBatches, o.Batches)
		case *wire.DeleteShareGroupStateRequest:
			t := topicIn(&q.Topics, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			q.GroupID, t.TopicID, p.Partition = o.Group, o.Topic, o.Partition
		case *wire.ReadShareGroupStateSummaryRequest:
			t := topicIn(&q.Topics, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			q.GroupID, t.TopicID, p.Partition = o.Group, o.Topic, o.Partition
			p.LeaderEpoch = int32(o.LeaderEpoch)
		}
	}
	return request
}

// Response builds the response of an API. results[i] is the result of ops[i].
func Response(key wire.Key, ops []Operation, results []Result) wire.Response {
	api, _ := wire.LookupAPI(key)
	response, topics := api.NewRequest().NewResponse(), topicIndex{}
	for i, o := range ops {
		x := results[i]
		var message *string
		if x.Code != wire.None {
			message = new(x.Message)
		}
		switch r := response.(type) {
		case *wire.InitializeShareGroupStateResponse:
			t := topicIn(&r.Results, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage = o.Topic, o.Partition, int16(x.Code), message
		case *wire.ReadShareGroupStateResponse:
			t := topicIn(&r.Results, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage = o.Topic, o.Partition, int16(x.Code), message
			p.StateEpoch, p.StartOffset, p.StateBatches = x.StateEpoch, int64(x.Start), appendWire(p.StateBatches, x.Batches)
		case *wire.WriteShareGroupStateResponse:
			t := topicIn(&r.Results, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage = o.Topic, o.Partition, int16(x.Code), message
		case *wire.DeleteShareGroupStateResponse:
			t := topicIn(&r.Results, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage = o.Topic, o.Partition, int16(x.Code), message
		case *wire.ReadShareGroupStateSummaryResponse:
			t := topicIn(&r.Results, topics, o.Topic)
			p := wire.Extend(&t.Partitions)
			t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage = o.Topic, o.Partition, int16(x.Code), message
			p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount = x.StateEpoch, int32(x.LeaderEpoch), int64(x.Start), x.Complete
		}
	}
	return response
}

// Results returns the results in the response to a group's request.
func Results(group string, r wire.Response) map[Key]Result {
	results := map[Key]Result{}
	add := func(topic model.TopicID, partition int32, code int16, message *string, s State) {
		x := Result{Code: wire.ErrorCode(code), State: s}
		if message != nil {
			x.Message = *message
		}
		results[Key{group, topic, partition}] = x
	}
	switch r := r.(type) {
	case *wire.InitializeShareGroupStateResponse:
		for _, t := range r.Results {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, State{})
			}
		}
	case *wire.ReadShareGroupStateResponse:
		for _, t := range r.Results {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, State{StateEpoch: p.StateEpoch, Start: model.Offset(p.StartOffset), Batches: fromWire(p.StateBatches)})
			}
		}
	case *wire.WriteShareGroupStateResponse:
		for _, t := range r.Results {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, State{})
			}
		}
	case *wire.DeleteShareGroupStateResponse:
		for _, t := range r.Results {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, State{})
			}
		}
	case *wire.ReadShareGroupStateSummaryResponse:
		for _, t := range r.Results {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, State{StateEpoch: p.StateEpoch, LeaderEpoch: model.Epoch(p.LeaderEpoch), Start: model.Offset(p.StartOffset), Complete: p.DeliveryCompleteCount})
			}
		}
	}
	return results
}

// topicIndex maps the topics of a message to their positions in it.
type topicIndex map[model.TopicID]int

// topicIn returns a topic's element of a list, which it adds if necessary.
func topicIn[T any](list *[]T, index topicIndex, id model.TopicID) *T {
	i, ok := index[id]
	if !ok {
		i, index[id] = len(*list), len(*list)
		*list = append(*list, *new(T))
	}
	return &(*list)[i]
}
