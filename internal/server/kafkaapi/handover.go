package kafkaapi

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// successorWait limits how long a request waits for this node to apply the end of a handover.
const successorWait = 2 * time.Second

// appendAcrossHandover appends a batch, and holds it while the partition changes its leader as planned. A rejection after
// the wait names the new leader (KIP-951), whereas an immediate one would use up the client's retries. The connection's
// reader waits, so that requests stay in order.
func (h *produceHandler) appendAcrossHandover(c *call, replica *partition.Partition, batch record.Batch, o partition.AppendOptions) (partition.Appended, error) {
	for {
		image := h.image()
		at, err := replica.AppendWith(batch, o, h.now())
		if err == nil {
			return at, nil
		}
		var until time.Time
		if paused, ok := errors.AsType[*partition.PausedError](err); ok {
			until = paused.Until
		} else if until = c.began.Add(successorWait); !errors.Is(err, partition.ErrNotLeader) || !isSteppingDown(image, replica.ID) || !h.now().Before(until) {
			// During a handover, the old leader's Metadata may still name it, and the client may reach the new one early.
			return at, err
		}
		if !h.awaitNewerImage(c, image, until) && h.now().Before(until) {
			return at, err
		}
	}
}

func isSteppingDown(image *metadata.Image, id model.Partition) bool {
	t := image.Topic(id.Topic)
	return t != nil && int(id.Index) < len(t.Partitions) && t.Partitions[id.Index].SteppingDown
}

// maxElectionWait limits how long ElectLeaders waits for handovers, because other forwarded requests wait behind it.
const maxElectionWait = 10 * time.Second

// awaitHandovers waits until the preferred elections that have no error in errs are complete, as they are in Kafka when
// the client gets its response. It sets the errors of those that fail or take too long.
func (h *topicHandler) awaitHandovers(c *call, parts []model.Partition, errs []error, timeoutMs int32) {
	deadline := c.began.Add(min(time.Duration(timeoutMs)*time.Millisecond, maxElectionWait))
	for i, id := range parts {
		if errs[i] == nil {
			errs[i] = h.awaitHandover(c, id, deadline)
		}
	}
}

func (h *topicHandler) awaitHandover(c *call, id model.Partition, deadline time.Time) error {
	for {
		image := h.image()
		t := image.Topic(id.Topic)
		if t == nil || int(id.Index) >= len(t.Partitions) {
			return wire.UnknownTopicOrPartition
		}
		switch p := t.Partitions[id.Index]; {
		case p.Leader == p.Replicas[0]:
			return nil
		case !p.SteppingDown:
			return wire.PreferredLeaderNotAvailable
		case !h.awaitNewerImage(c, image, deadline):
			return wire.RequestTimedOut
		}
	}
}

// awaitNewerImage reports whether this node applies a newer image than the given one before the deadline.
func (v *nodeView) awaitNewerImage(c *call, than *metadata.Image, deadline time.Time) bool {
	began := v.now()
	defer func() { c.idle += v.now().Sub(began) }()
	ctx, cancel := context.WithTimeout(c.conn.ctx, deadline.Sub(began))
	defer cancel()
	return v.awaitImage(ctx, than.End()+1) == nil
}
