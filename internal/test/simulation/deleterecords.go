package simulation

import (
	"fmt"

	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// deleteRecords deletes the records of a partition before an offset, and returns when that is acknowledged.
func (w *writer) deleteRecords(index, to int) error {
	s := &w.parts[index]
	s.start = max(s.start, to)
	err := w.retry(func() error {
		at, err := w.leader(index)
		if err != nil {
			return err
		}
		resp, err := w.request(at, w.deleteRecordsRequest(index, to))
		if err != nil {
			return err
		}
		return errorOf(resp.(*wire.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("delete records of %s-%d before %d: %w", w.topic, index, to, err)
	}
	s.deleted = max(s.deleted, to)
	return nil
}

func (w *writer) deleteRecordsRequest(index, to int) *wire.DeleteRecordsRequest {
	q := wire.NewDeleteRecordsRequest()
	q.TimeoutMs = 3000
	t := wire.Extend(&q.Topics)
	t.Name = w.topic
	p := wire.Extend(&t.Partitions)
	p.PartitionIndex, p.Offset = int32(index), int64(to)
	return q
}

// checkStart fails if a leader's log start offset exposes records whose deletion was acknowledged.
func (s *stream) checkStart(start int64) error {
	if start < int64(s.deleted) {
		return invalidResponse{fmt.Errorf("the log starts at %d, although the records before %d were deleted", start, s.deleted)}
	}
	return nil
}

// withoutDeleted drops the batches that a writer has deleted from the start of a replica's log. Replicas remove
// those batches at different times.
func (c *Cluster) withoutDeleted(name, log string) string {
	for _, w := range c.writers {
		for i, s := range w.parts {
			if s.start == 0 || name != fmt.Sprintf("%s-%d", w.topic, i) {
				continue
			}
			for rest := []byte(log); ; {
				b, tail, err := record.Next(rest)
				if err != nil || int(b.End()) > s.start {
					return string(rest)
				}
				rest = tail
			}
		}
	}
	return log
}
