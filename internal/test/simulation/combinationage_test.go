package simulation

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/test/aged"
	"github.com/barnabas-log/barnabas/model"
)

// firstOffsetOf makes half of the seeds begin old.
func firstOffsetOf(seed uint64) model.Offset { return model.Offset(seed/2%2) * (1<<32 - 40) }

// age gives an old cluster counters that are about to cross a power of two: the offsets of records and of the
// metadata, broker and leader epochs, and producer ids.
func (s *combinationRun) age() {
	if s.firstOffset == 0 {
		return
	}
	s.logf("aging the cluster")
	time.Sleep(time.Second) // All replicas create their logs.
	log := aged.Log{Start: s.firstOffset, Segments: 2, Batches: 3, Epochs: 3, Age: time.Hour, Idempotent: s.transactions}
	s.stopAndAge(s.t, aged.History{Topics: map[string]aged.Log{combinationTopic: log}}, s.dirs...)
	s.startNodes(0, 1, 2, 3)
	s.awaitPartitions("full ISRs", func(p *metadata.Partition) bool { return !p.AwaitsElection() && len(p.ISR) == s.replicas })
	time.Sleep(10 * time.Second) // The quorum gets its voters back.
}
