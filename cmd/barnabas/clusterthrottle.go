package main

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/wire"
)

// rate is the value of --throttle: the bytes per second that each node may fetch, and send, for replicas that are
// catching up. Zero means unlimited.
type rate int64

func (r *rate) add(cmd *cobra.Command) {
	cmd.Flags().Var(r, "throttle", "limit in bytes per second on the reassignment traffic that each node sends and receives, such as 50MB")
}

// String implements pflag.Value.
func (r *rate) String() string {
	if *r == 0 {
		return ""
	}
	return strconv.FormatInt(int64(*r), 10)
}

// Type implements pflag.Value.
func (*rate) Type() string { return "bytes" }

// Set implements pflag.Value.
func (r *rate) Set(text string) error {
	n, err := units.ParseBytes(text)
	if err == nil && n < 1 {
		err = errors.New("want more than 0")
	}
	*r = rate(n)
	return err
}

// throttle sets or removes replication throttles for topics, as kafka-reassign-partitions does. They apply only to
// replicas outside the ISR.
func (f *clientFlags) throttle(ctx context.Context, topics []string, at rate) error {
	rates, replicas := &alteration{}, &alteration{}
	for _, side := range []string{"leader", "follower"} {
		byRate, byReplica := side+".replication.throttled.rate", side+".replication.throttled.replicas"
		if at > 0 {
			rates.set = append(rates.set, keyValue{byRate, at.String()})
			replicas.set = append(replicas.set, keyValue{byReplica, "*"})
		} else {
			rates.unset = append(rates.unset, byRate)
			replicas.unset = append(replicas.unset, byReplica)
		}
	}
	return f.with(ctx, func(ctx context.Context, m *cluster.Map) error {
		err := alterConfig(ctx, m, resource{kindBroker, ""}, rates)
		for some := range slices.Chunk(topics, topicsAtOnce) {
			err = errors.Join(err, alterTopics(ctx, m, some, replicas))
		}
		return err
	})
}

// topicsAtOnce is the number of topics altered per request. Kafka accepts up to 10,000 changes.
const topicsAtOnce = 1000

// alterTopics applies the same change to several topics, ignoring those deleted meanwhile.
func alterTopics(ctx context.Context, m *cluster.Map, topics []string, a *alteration) error {
	q := wire.NewIncrementalAlterConfigsRequest()
	for _, t := range topics {
		q.Resources = append(q.Resources, wire.IncrementalAlterConfigsRequestAlterConfigsResource{
			ResourceType: kindTopic.code, ResourceName: t, Configs: a.configs(),
		})
	}
	r, err := ask[*wire.IncrementalAlterConfigsResponse](ctx, anyBroker{m}, q)
	if err != nil {
		return err
	}
	for _, x := range r.Responses {
		if refused := refusal(x.ErrorCode, x.ErrorMessage); !errors.Is(refused, wire.UnknownTopicOrPartition) {
			err = errors.Join(err, refused)
		}
	}
	return err
}
