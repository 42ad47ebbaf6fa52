package fetcher

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// After OFFSET_MOVED_TO_TIERED_STORAGE, a Kafka follower reads the leader epochs and the producer state from remote
// storage. A Barnabas follower asks its leader instead, with JSON in an Envelope request. The leader has both at hand,
// so a replica can be rebuilt while remote storage is unreachable.

// PrefixQuery holds the arguments of [partition.Partition.RemotePrefix].
type PrefixQuery struct {
	Topic       model.TopicID
	Partition   int32
	LeaderEpoch model.Epoch
	LastTiered  bool
}

// ParsePrefixQuery decodes the body of a private message. It reports false if that is not a PrefixQuery.
func ParsePrefixQuery(body []byte) (q PrefixQuery, ok bool) {
	err := json.Unmarshal(body, &q)
	return q, err == nil
}

// restartAboveRemote handles the partitions that got OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *fetcher) restartAboveRemote(ctx context.Context) {
	moved := f.movedToRemote
	f.movedToRemote = nil
	var unreachable error
	for _, x := range moved {
		var response *wire.EnvelopeResponse
		if unreachable == nil {
			response, unreachable = f.askForPrefix(ctx, x)
		}
		err := unreachable
		if err == nil {
			err = f.applyPrefix(x, response)
		}
		f.removeFromSession(x) // The leader would not repeat the offsets that came with the error.
		f.finishPartition(x, err, true)
	}
}

func (f *fetcher) askForPrefix(ctx context.Context, x *partitionState) (*wire.EnvelopeResponse, error) {
	query, err := json.Marshal(PrefixQuery{x.id.topic, x.id.index, x.position.Epoch, f.manager.opts.Config().RemoteStorage.FromLastTiered})
	if err != nil {
		return nil, err
	}
	return peers.As[*wire.EnvelopeResponse](f.send(ctx, private.RemotePrefix.Envelope(query)))
}

func (f *fetcher) applyPrefix(x *partitionState, response *wire.EnvelopeResponse) error {
	if response.ErrorCode != 0 {
		return wire.ErrorCode(response.ErrorCode)
	}
	var prefix partition.RemotePrefix
	if err := json.Unmarshal(response.ResponseData, &prefix); err != nil {
		return fmt.Errorf("%w: %w", partition.ErrInvalidPrefix, err)
	}
	return f.manager.replicas.Truncate(x.Partition, func() error { return x.RestartAboveRemote(x.position, prefix) })
}
