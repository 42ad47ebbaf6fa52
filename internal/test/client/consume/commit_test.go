package consume_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// rejectingConn is a connection that rejects commits with the code that its function returns, unless that is None.
type rejectingConn struct {
	*conn.Conn
	reject func() wire.ErrorCode
}

func (c *rejectingConn) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	q, ok := req.(*wire.OffsetCommitRequest)
	if !ok {
		return c.Conn.Do(ctx, req)
	}
	code := c.reject()
	if code == wire.None {
		return c.Conn.Do(ctx, req)
	}
	resp := wire.NewOffsetCommitResponse()
	t := wire.Extend(&resp.Topics)
	t.Name = q.Topics[0].Name
	for _, p := range q.Topics[0].Partitions {
		a := wire.Extend(&t.Partitions)
		a.PartitionIndex, a.ErrorCode = p.PartitionIndex, int16(code)
	}
	return resp, nil
}

// One goroutine commits while another polls, and the partitions are lost before the commit succeeds. The commit
// fails and is not retried after the member regains them, because other members may have advanced meanwhile.
func TestCommitFailsAfterPartitionsAreLost(t *testing.T) {
	t.Parallel()
	f := func(name string, code wire.ErrorCode, after time.Duration) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { commitAfterPartitionsAreLost(t, code, after) })
		})
	}
	f("the coordinator says so", wire.IllegalGeneration, 0)
	f("the program is busy for too long", wire.CoordinatorLoadInProgress, 8*time.Second)
}

func commitAfterPartitionsAreLost(t *testing.T, code wire.ErrorCode, after time.Duration) {
	s := privateBroker(t)
	var rejected atomic.Bool
	once := func() wire.ErrorCode {
		if rejected.Swap(true) {
			return wire.None
		}
		time.Sleep(after)
		return code
	}
	m := cluster.New([]string{s.address}, func(a string) cluster.Conn { return &rejectingConn{conn.New(a, s.options), once} })
	t.Cleanup(func() { m.Close() })
	topic := createUniqueTopic(t, m, "a", 2)
	for p := range int32(2) {
		produceValues(t, m, topic, p, "x")
	}
	lost := 0
	r := newReader(t, m, consume.Options{
		Group: topic, Topics: []string{topic}, Protocol: group.Classic, CommitEvery: -1, RebalanceTimeout: 5 * time.Second,
		OnLost: func(_ context.Context, list []model.Partition) { lost += len(list) },
	})
	r.readN(2)
	outcome := make(chan error, 1)
	go func() { outcome <- r.Commit(t.Context()) }()
	time.Sleep(after * 3 / 4)
	clear(r.next)
	r.readN(2) // The records are redelivered.
	if err := <-outcome; !errors.Is(err, consume.ErrNotAssigned) || lost != 2 {
		t.Errorf("%d partitions are lost, and the commit returned %v", lost, err)
	}
	if got, err := r.Committed(testContext(t), r.Assignment()...); err != nil || len(got) > 0 {
		t.Errorf("committed: %v, %v", got, err)
	}
}
