package iosched

import (
	"cmp"
	"slices"
	"time"
)

// Recovery points limit how much recovery must read after a crash. Each costs several writes.
const (
	// RoundInterval is the time between two rounds of recovery points.
	RoundInterval = 5 * time.Second
	// If more than fewLogs have grown, each gets a recovery point only every slowInterval.
	fewLogs      = 32
	slowInterval = time.Minute
	// rationedLogs limits a round if many logs have grown and producers are waiting for a slow disk. Each recovery point adds
	// a producer snapshot to its log's directory. XFS writes all changed directories in one burst every 30 s, which takes no turns.
	rationedLogs = 16
	// UnpacedLogs is the size of a batch of recovery points that takes no turns. A concurrent topic deletion waits for the batch.
	UnpacedLogs = 256
	// These limit the synced bytes above the recovery points.
	minRoundBytes    = 64 << 20
	roundBytesPerLog = 4 << 20
	maxRoundBytes    = 512 << 20
)

// GrownLog describes a log with data above its recovery point.
type GrownLog struct {
	// Age is the time since that recovery point.
	Age time.Duration
	// SyncedOnAppend is set if producers wait for the log's syncs.
	SyncedOnAppend bool
	// CleanerWaits is set if segments need only a recovery point to become compactable.
	CleanerWaits bool
}

// IsRoundDue reports whether so much was synced that all grown logs need recovery points ahead of schedule.
func IsRoundDue(syncedBytes int64, logs int) bool {
	return syncedBytes >= min(max(int64(logs)*roundBytesPerLog, minRoundBytes), maxRoundBytes)
}

// Round is a round of recovery points.
type Round struct {
	// Pending are the indexes of the logs that it has yet to cover.
	Pending []int
	// IsFull is set if it covers all logs that are synced on append.
	IsFull    bool
	beganFree bool
}

// BeginRound selects logs for a round. syncedBytes have been synced since the last full round. For a log that is not synced
// on append, a recovery point costs a sync of all its new data, so it waits for maxAge.
func (p Policy) BeginRound(logs []GrownLog, syncedBytes int64, maxAge time.Duration) Round {
	var due, synced []int
	for i, l := range logs {
		if l.CleanerWaits || !l.SyncedOnAppend && l.Age >= maxAge {
			due = append(due, i)
		} else if l.SyncedOnAppend {
			synced = append(synced, i)
		}
	}
	all := len(synced)
	if all > fewLogs && !IsRoundDue(syncedBytes, len(logs)) {
		synced = slices.DeleteFunc(synced, func(i int) bool { return logs[i].Age < min(maxAge, slowInterval) && p.uses(ruleFewerRecoveryPoints) })
		if p.isRationed() {
			slices.SortFunc(synced, func(a, b int) int { return cmp.Compare(logs[b].Age, logs[a].Age) })
			synced = synced[:min(rationedLogs, len(synced))]
		}
	}
	return Round{Pending: append(due, synced...), IsFull: len(synced) == all, beganFree: p.isFree()}
}

func (p *Policy) isRationed() bool {
	return !p.isFree() && !p.isFast() && p.uses(ruleRationedRecoveryPoints)
}

// NextBatch removes the logs that get their recovery points next from a round, and reports whether they take no turns.
func (p Policy) NextBatch(r *Round, j Journal) (batch []int, atOnce bool) {
	n := p.PacedLogs(j)
	if p.isFree() {
		n = UnpacedLogs
	} else if r.beganFree && p.isRationed() {
		r.Pending = nil // Producers have returned, so the other logs wait for later rounds.
	}
	batch = r.Pending[:min(n, len(r.Pending))]
	r.Pending = r.Pending[len(batch):]
	return batch, p.isFree()
}
