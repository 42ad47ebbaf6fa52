package simulation

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// storedRecord is a record in a log. No two records have the same value, because the producers never send one twice.
type storedRecord struct {
	offset     model.Offset
	key, value string
}

// intactBatches yields consecutive batches, up to the first one that is torn.
func intactBatches(batches []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
			if b.CRC() != b.ComputeCRC() || !yield(b) {
				return
			}
		}
	}
}

// recordsIn yields the data records of the intact batches.
func recordsIn(batches []byte) iter.Seq[storedRecord] {
	return func(yield func(storedRecord) bool) {
		for b := range intactBatches(batches) {
			for r, err := range b.Records(0) {
				if err != nil || !b.IsControl() && !yield(storedRecord{r.Offset, string(r.Key), string(r.Value)}) {
					return
				}
			}
		}
	}
}

// recordSet is the union of some copies of a partition.
type recordSet struct {
	has    map[storedRecord]bool
	newest map[string]model.Offset // By key.
}

func newRecordSet() recordSet { return recordSet{map[storedRecord]bool{}, map[string]model.Offset{}} }

func (s recordSet) add(batches []byte) {
	for r := range recordsIn(batches) {
		s.has[r], s.newest[r.key] = true, max(s.newest[r.key], r.offset)
	}
}

// fate is what a producer has been told about a record.
type fate string

const (
	fateAppended  fate = "acknowledged with acks=1"
	fateCommitted fate = "committed"
	fateAborted   fate = "aborted"
)

// receipt is a leader's acknowledgement of a record.
type receipt struct {
	storedRecord
	partition int32
	epoch     model.Epoch // At most the leader epoch of the record.
	sentAt    time.Time
	fate      fate
}

func (r receipt) String() string {
	return fmt.Sprintf("offset %d of partition %d (key %s, leader epoch %d, sent at %s, %s)", r.offset, r.partition, r.key, r.epoch, clockTime(r.sentAt), r.fate)
}

func clockTime(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// ledger knows which records the cluster has acknowledged, and which of them the user has allowed it to drop.
type ledger struct {
	combination
	mu struct {
		sync.Mutex
		serial          int
		receipts        map[storedRecord]receipt
		hotKeys         [4]string // These are overwritten until they are deleted.
		lastTransaction []receipt // The latest one that has committed.
		deletedKeys     map[string]bool
		logStarts       [combinationPartitions]model.Offset // As requested with DeleteRecords.
		// Records that were sent before these times were on a disk that exceeded its limit, or lost power.
		overLimitUntil, powerCutUntil time.Time
		clockTolerance                time.Duration // How early something may expire.
	}
}

func newLedger(c combination) *ledger {
	l := &ledger{combination: c}
	l.mu.receipts, l.mu.deletedKeys = map[storedRecord]receipt{}, map[string]bool{}
	return l
}

// fork returns a ledger for another topic, whose records differ from all of this one's.
func (l *ledger) fork() *ledger {
	other := newLedger(l.combination)
	other.mu.serial = 1 << 30
	return other
}

// locked runs f with access to l.mu.
func (l *ledger) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// nextRecord returns a record with a new key, an overwrite, or a tombstone.
func (l *ledger) nextRecord(rng *rand.Rand) record.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.serial++
	key, value := fmt.Sprint("k", l.mu.serial), fmt.Appendf(nil, "%0*d", rng.IntN(300), l.mu.serial)
	switch hot := &l.mu.hotKeys[rng.IntN(len(l.mu.hotKeys))]; {
	case *hot == "":
		*hot = key
	case rng.IntN(16) == 0:
		key, value, *hot = *hot, nil, ""
		l.mu.deletedKeys[key] = true
	case rng.IntN(3) > 0:
		key = *hot
	}
	return record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: value}
}

func (l *ledger) note(f fate, receipts ...receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range receipts {
		r.fate = f
		l.mu.receipts[r.storedRecord] = r
	}
}

// forgetLastTransaction accepts that the deletion of the topic has overtaken a transaction's markers.
func (l *ledger) forgetLastTransaction() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.mu.lastTransaction {
		delete(l.mu.receipts, r.storedRecord)
	}
}

// missing returns the records with the given fate that are in of but not in from, and that the cluster had to keep.
func (l *ledger) missing(f fate, of, from recordSet, p *metadata.Partition) (lost []receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for stored := range of.has {
		if r := l.mu.receipts[stored]; r.fate == f && !from.has[stored] && !l.mayCleanUpLocked(r, from) && !l.mayLoseLocked(r, p) {
			lost = append(lost, r)
		}
	}
	return lost
}

// withFate returns a partition's records that have the given fate.
func (l *ledger) withFate(f fate, partition int32) recordSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := newRecordSet()
	for stored, r := range l.mu.receipts {
		if r.fate == f && r.partition == partition {
			s.has[stored] = true
		}
	}
	return s
}

// mayCleanUpLocked reports whether DeleteRecords, retention or compaction may remove a record.
func (l *ledger) mayCleanUpLocked(r receipt, remaining recordSet) bool {
	return r.offset < l.mu.logStarts[r.partition] ||
		l.retention > 0 && l.hasComeLocked(r.sentAt.Add(l.retention)) ||
		l.deletes() && !l.tiered && r.sentAt.Before(l.mu.overLimitUntil) ||
		l.compacts() && (l.mu.deletedKeys[r.key] && (r.value != "" || l.hasComeLocked(r.sentAt.Add(tombstoneRetention))) || remaining.newest[r.key] > r.offset)
}

// hasComeLocked reports whether the true time has reached a deadline.
func (l *ledger) hasComeLocked(deadline time.Time) bool {
	return time.Now().Add(l.mu.clockTolerance).UnixMilli() >= deadline.UnixMilli()
}

// wasExposedLocked reports whether a record may have been unsynced during a power failure.
func (l *ledger) wasExposedLocked(r receipt) bool {
	return l.durability == "os" && r.sentAt.Before(l.mu.powerCutUntil)
}

// mayLoseLocked reports whether the user's settings accept that a fault has cost a record. The metadata must record that
// as an unclean election. The target of a move is not yet a replica, so an only replica has no rival.
func (l *ledger) mayLoseLocked(r receipt, p *metadata.Partition) bool {
	return r.epoch < p.UncleanEpoch && (l.faults && l.unclean && l.replicas > 1 || l.wasExposedLocked(r))
}
