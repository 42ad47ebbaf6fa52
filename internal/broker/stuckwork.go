package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
)

const (
	stuckWorkInterval = 5 * time.Second
	// transactionCheckInterval is longer, because that check visits every partition.
	transactionCheckInterval = time.Minute
	// lateTransactionPadding is the time that Kafka allows a coordinator for aborting a transaction.
	lateTransactionPadding = 5 * time.Minute
	// maxCompactionDelay is the limit of the alert BarnabasCompactionLate.
	maxCompactionDelay = time.Hour
)

// findStuckWork looks for background work that needs an operator, until ctx ends. Heartbeats use its last result, because
// it may wait for a partition's lock.
func (b *Broker) findStuckWork(ctx context.Context) {
	var transactions openTransactions
	for backoff.Sleep(ctx, stuckWorkInterval) {
		b.stuckWork.Store(new(slices.Concat(b.checkCleanup(), b.checkMirrors(), b.checkTransactions(&transactions))))
	}
}

func nodeFinding(kind health.Kind, remedy, format string, args ...any) health.NodeFinding {
	return health.NodeFinding{Kind: kind, Remedy: remedy, Text: fmt.Sprintf(format, args...)}
}

func (b *Broker) checkCleanup() (found []health.NodeFinding) {
	cleaner := b.Replicas().CleanerStats()
	if n := cleaner.Uncleanable.Load(); n > 0 {
		found = append(found, nodeFinding(health.CompactionFails, "its log names them and the error",
			"node %d cannot compact %s", b.NodeID(), phrase.Count(int(n), "partition")))
	}
	if cleaner.DelayMillis.Load() > maxCompactionDelay.Milliseconds() {
		found = append(found, nodeFinding(health.CompactionLate, "raise log.cleaner.threads or log.cleaner.io.max.bytes.per.second",
			"compaction on node %d is over an hour behind max.compaction.lag.ms", b.NodeID()))
	}
	for _, path := range b.Replicas().DirsStuckAboveLimit() {
		found = append(found, nodeFinding(health.DiskLimitUnmet, "free some space: compacted topics, snapshots or other files fill the disk",
			"log directory %s of node %d cannot get below log.retention.disk.percent", path, b.NodeID()))
	}
	return found
}

func (b *Broker) checkMirrors() (found []health.NodeFinding) {
	const remedy = "see the cause with: barnabas mirror status "
	for _, m := range b.mirrors.Leaders.Stats() {
		if m.Failed > 0 {
			found = append(found, nodeFinding(health.MirrorFailed, remedy+m.Mirror,
				"mirror %s has %s on node %d", m.Mirror, phrase.Count(m.Failed, "failed partition"), b.NodeID()))
		}
	}
	for _, m := range b.mirrors.Stats() {
		if m.Errors > 0 {
			found = append(found, nodeFinding(health.MirrorErrors, remedy+m.Mirror, "mirror %s has %s", m.Mirror, phrase.Count(m.Errors, "failing step")))
		}
	}
	return found
}

// openTransactions times the oldest open transaction of each partition. Their records' timestamps would not do, because a
// producer may be writing old events.
type openTransactions struct {
	checkedAt time.Time
	seen      map[model.Partition]openTransaction
	hanging   []string
}

type openTransaction struct {
	first model.Offset
	since time.Time
}

func (o *openTransactions) update(firstOffsets map[model.Partition]model.Offset, now time.Time, limit time.Duration) {
	earlier := o.seen
	*o = openTransactions{checkedAt: now, seen: map[model.Partition]openTransaction{}}
	for p, first := range firstOffsets {
		t, ok := earlier[p]
		if !ok || t.first != first {
			t = openTransaction{first, now}
		}
		if o.seen[p] = t; now.Sub(t.since) > limit {
			o.hanging = append(o.hanging, p.String())
		}
	}
	slices.Sort(o.hanging)
}

func (b *Broker) checkTransactions(open *openTransactions) []health.NodeFinding {
	known := open.hanging
	if len(known) > 0 || time.Since(open.checkedAt) >= transactionCheckInterval {
		open.update(b.Replicas().OldestTransactions(), time.Now(), b.config.Coordinators.Txn.MaxTimeout+lateTransactionPadding)
	}
	if len(open.hanging) == 0 {
		return nil
	}
	if !slices.Equal(known, open.hanging) {
		b.log("broker").Warn("an open transaction is older than transaction.max.timeout.ms, and blocks read_committed consumers", "partitions", phrase.List(open.hanging))
	}
	return []health.NodeFinding{nodeFinding(health.TransactionHangs, "find it with 'barnabas txn find-hanging TOPIC', and abort it",
		"a transaction has outlasted transaction.max.timeout.ms, and blocks read_committed consumers of %s", phrase.List(open.hanging))}
}
