package controller

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// producerIDBlock is how many producer ids a broker is given at once.
const producerIDBlock = 1000

// ProducerIDs gives a broker a block of producer ids, [first, end).
func (r Rules) ProducerIDs(image *metadata.Image, self model.NodeID) (records []metadata.Record, first, end model.ProducerID) {
	first = image.NextProducerID()
	end = first + producerIDBlock
	m := wire.NewProducerIDsRecord()
	m.BrokerID, m.NextProducerID = int32(self), int64(end)
	if b := image.Broker(self); b != nil {
		m.BrokerEpoch = b.Epoch
	}
	return []metadata.Record{{Message: m}}, first, end
}

// AllocateProducerIDs gives a broker a block of producer ids.
func (r Rules) AllocateProducerIDs(image *metadata.Image, q *wire.AllocateProducerIDsRequest) ([]metadata.Record, *wire.AllocateProducerIDsResponse) {
	answer := wire.NewAllocateProducerIDsResponse()
	if answer.ErrorCode = int16(checkEpoch(image, q.BrokerID, q.BrokerEpoch)); answer.ErrorCode != 0 {
		return nil, answer
	}
	records, first, end := r.ProducerIDs(image, model.NodeID(q.BrokerID))
	answer.ProducerIDStart, answer.ProducerIDLen = int64(first), int32(end-first)
	return records, answer
}
