package copystate

import (
	"math"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Never is the result of TimeLeft if the source is not expected to delete the records.
const Never = time.Duration(math.MaxInt64)

// Retention is how the source deletes a topic's records.
type Retention struct {
	Age    time.Duration // Negative if there is no limit.
	BySize bool
}

// sourceOffsets are the source's offsets at some time.
type sourceOffsets struct {
	at         time.Time
	start, end model.Offset
}

// TimeLeft estimates how long it will be until the source deletes the next record to copy. For deletion by age, it
// assumes that this record is about as old as the last copied one. Deletions by size or by request are assumed to
// continue at their pace so far.
func (s *State) TimeLeft(now time.Time, r Retention) time.Duration {
	left := Never
	if r.Age >= 0 && s.lastTimestamp > 0 {
		left = r.Age - max(0, now.Sub(time.UnixMilli(s.lastTimestamp)))
	}
	deleted := s.SourceStart - s.first.start
	if r.BySize && s.SourceStart > 0 { // A log that has reached its size limit deletes records as fast as it receives them.
		deleted = max(deleted, s.SourceEnd-s.first.end)
	}
	if deleted > 0 && !s.first.at.IsZero() {
		if byPace := float64(s.End-s.SourceStart) / float64(deleted) * float64(now.Sub(s.first.at)); byPace < float64(left) {
			left = time.Duration(byPace)
		}
	}
	return max(left, 0)
}
