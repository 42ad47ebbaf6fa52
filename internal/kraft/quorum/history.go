package quorum

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/record"
)

// History calls the function each with the records of every batch that the log still holds, oldest first. It reports
// whether those batches are the cluster's whole history, which is not the case once segments below a snapshot have been
// deleted. Any goroutine may call it.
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
