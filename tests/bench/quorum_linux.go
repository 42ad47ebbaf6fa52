package main

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeQuorum returns the active controller and its epoch.
func describeQuorum(ctx context.Context, client *kgo.Client) (leader, epoch int32, err error) {
	q := kmsg.NewPtrDescribeQuorumRequest()
	q.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	r, err := q.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil || len(r.Topics) == 0 || r.Topics[0].Partitions[0].LeaderID < 1 {
		return 0, 0, errors.Join(err, errors.New("there is no active controller"))
	}
	p := r.Topics[0].Partitions[0]
	return p.LeaderID, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)
}
