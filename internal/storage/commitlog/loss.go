package commitlog

import (
	"cmp"

	"github.com/barnabas-log/barnabas/model"
)

// Lost reports whether the log lacks records that it once held durably. The flag is stored in StateFile, so the log does
// not look complete after a new recovery point and another restart.
func (l *Log) Lost() bool { return l.state.Load().Lost }

// Doubt returns the reason to suspect that the log lacks its newest records, although no loss is proven. It returns ""
// if there is no such reason.
func (l *Log) Doubt() string { return l.state.Load().Doubt }

// Unverifiable reports whether the log has lost information that cannot be rebuilt from its batches. That is either
// StateFile, which distinguishes compaction gaps from lost records, or the producer state of the evicted segments.
// [Log.Doubt] says which.
func (l *Log) Unverifiable() bool { return l.state.Load().Unverifiable }

// RecordDoubt durably sets [Log.Doubt], unless it is set already. It also works on a log that is offline. If the log's
// directory is gone, it does nothing.
func (l *Log) RecordDoubt(why string) error {
	err := l.updateState(func(s *state) { s.Doubt = cmp.Or(s.Doubt, why) })
	return l.wrap("record doubt", unlessMissing(err))
}

// ClearLoss durably resets Lost, Doubt and Unverifiable, once the log has caught up or its loss has been accepted.
func (l *Log) ClearLoss() error {
	return l.wrap("forget loss", l.updateState(func(s *state) { s.Lost, s.Doubt, s.Unverifiable = false, "", false }))
}

// recordLostRecoveryPoint handles a log that ends below its recovery point. It records the loss as a truncation.
// Otherwise, after a crash before the next recovery point, the old one would wrongly cover the records appended since,
// whose leader epochs and indexes may be unwritten.
func (o *opener) recordLostRecoveryPoint() error {
	point, s := o.recoveryPoint, o.active()
	if o.mu.end >= point.Offset {
		return nil
	}
	missing := point.Position
	if s.base == point.Segment {
		missing -= s.size
	}
	o.event(Event{Kind: EventSyncedDataLost, Segment: point.Segment, Offset: point.Offset, Bytes: missing})
	// Store Lost before the truncation. The truncation invalidates the recovery point, so after a crash in between, Open
	// would no longer see the loss.
	if err := o.updateState(func(s *state) { s.Lost = true }); err != nil {
		return err
	}
	if err := o.recordTruncation(truncation{Offset: o.mu.end, Segment: s.base}, s.aborted); err != nil {
		return err
	}
	o.mu.generation++
	return nil
}

// UnconfirmedFrom returns the offset of the last batch that Open found, if nothing confirmed that batch's base offset or
// leader epoch. No checksum covers these two fields. If the leader disagrees about that batch, the cause may be local
// damage, and does not show that the leader lost records.
func (l *Log) UnconfirmedFrom() (at model.Offset, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.unconfirmed, l.mu.unconfirmed >= 0
}
