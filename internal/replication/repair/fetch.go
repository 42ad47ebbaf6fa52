package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/fetcher"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Peers reaches the other replicas.
type Peers struct {
	// Send sends a request on a connection for large responses. It is nil if nothing is replicated.
	Send   fetcher.SendFunc
	Config func() *config.Broker
}

// DeletedError reports that a replica's log starts above the requested offset.
type DeletedError struct{ LogStart model.Offset }

func (e DeletedError) Error() string { return fmt.Sprintf("its log start offset is %d", e.LogStart) }

// Fetch sends a repair fetch for one partition. The other node verifies the batches
// before it responds, and so finds its own damage there.
func (r Peers) Fetch(ctx context.Context, node model.NodeID, topic model.TopicID, index int32, from model.Offset, maxBytes int32) (*wire.FetchResponsePartitionData, error) {
	const readCommitted = 1
	q := wire.NewFetchRequest()
	q.Repair, q.IsolationLevel, q.SessionEpoch, q.MaxWaitMs, q.MaxBytes = true, readCommitted, -1, 0, maxBytes
	t := wire.Extend(&q.Topics)
	t.TopicID = topic
	p := wire.Extend(&t.Partitions)
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = index, int64(from), maxBytes

	ctx, cancel := context.WithTimeout(ctx, r.Config().Cluster.Fetch.Timeout)
	defer cancel()
	response, err := peers.As[*wire.FetchResponse](r.Send(ctx, node, 0, q))
	switch {
	case err != nil:
		return nil, err
	case response.ErrorCode != 0:
		return nil, wire.ErrorCode(response.ErrorCode)
	case len(response.Responses) != 1 || len(response.Responses[0].Partitions) != 1:
		return nil, errors.New("fetch response without the partition")
	}
	data := &response.Responses[0].Partitions[0]
	if start := model.Offset(data.LogStartOffset); wire.ErrorCode(data.ErrorCode) == wire.OffsetOutOfRange && start > from {
		return nil, DeletedError{start}
	}
	if data.ErrorCode != 0 {
		return nil, wire.ErrorCode(data.ErrorCode)
	}
	return data, nil
}
