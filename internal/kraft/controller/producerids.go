package controller

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// producerIDBlock is how many producer ids a broker is given at once.
const producerIDBlock = 1000

// ProducerIDs allocates a block of producer IDs, [first, end), to a broker.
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
	resp := wire.NewAllocateProducerIDsResponse()
	if resp.ErrorCode = int16(checkBrokerEpoch(image, q.BrokerID, q.BrokerEpoch)); resp.ErrorCode != 0 {
		return nil, resp
	}
	records, first, end := r.ProducerIDs(image, model.NodeID(q.BrokerID))
	resp.ProducerIDStart, resp.ProducerIDLen = int64(first), int32(end-first)
	return records, resp
}
