package kafkaapi

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/wire"
)

// lateStatus is a controller whose quorum status does not show the change yet.
type lateStatus struct{ Cluster }

func (lateStatus) Leads() bool           { return true }
func (lateStatus) Status() quorum.Status { return quorum.Status{Leader: 1} }

// A node that has forwarded a change is told to catch up to an offset that includes it.
func TestForwardingNodeCatchesUpWithChange(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.replace(func(o *Options) { o.Cluster = lateStatus{localFollowers(o)} })
	n.topic("t", 1)
	q := wire.NewDescribeQuorumRequest()
	x := wire.Extend(&q.Topics)
	x.TopicName = metadata.LogTopic
	wire.Extend(&x.Partitions)
	if got := roundTrip[*wire.DescribeQuorumResponse](n.dial(), q, 1).Topics[0].Partitions[0].HighWatermark; got == 0 || got != int64(n.Image().End()) {
		t.Errorf("%d of %d", got, n.Image().End())
	}
}
