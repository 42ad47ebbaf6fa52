package quorum

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/record"
)

// History calls each with the records of every batch that the log still holds, oldest first. It reports whether
// that was the whole history of the cluster: segments below a snapshot are deleted. Any goroutine may call it.
func (q *Quorum) History(each func([]metadata.Record)) (complete bool, err error) {
	start := q.log.Start()
	err = q.log.Scan(start, func(b record.Batch) error {
		if b.IsControl() {
			return nil
		}
		records, err := decodeRecords(b)
		if err == nil {
			each(records)
		}
		return err
	})
	if err != nil {
		return false, fmt.Errorf("quorum: %w", err)
	}
	return start == 0, nil
}
