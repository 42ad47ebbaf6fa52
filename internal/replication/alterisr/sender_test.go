package alterisr

import (
	"context"
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/wire"
)

func TestChangeThatIsNotAcceptedIsCountedAndRetried(t *testing.T) {
	r := wire.NewAlterPartitionResponse()
	wire.Extend(&wire.Extend(&r.Topics).Partitions).ErrorCode = int16(wire.OperationNotAttempted)
	s := NewSender(Options{
		BrokerEpoch: func() int64 { return 1 },
		Send:        func(context.Context, wire.Request) (wire.Response, error) { return r, nil },
	})
	if retry := s.submit(t.Context(), []pendingChange{{Partition: new(partition.Partition)}}); len(retry) != 1 || s.Failures.Load() != 1 {
		t.Errorf("%d changes are retried, and %d counted", len(retry), s.Failures.Load())
	}
}
