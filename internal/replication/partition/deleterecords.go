package partition

import (
	"errors"

	"github.com/barnabas-log/barnabas/model"
)

// ErrKept means that records cannot be deleted because the topic's cleanup.policy is compact only.
var ErrKept = errors.New("partition: records are kept by the topic's policy")

// ToCommitted asks Trim for everything that is committed.
const ToCommitted model.Offset = -1

// Trim advances the log start offset to a committed offset (DeleteRecords) and returns the new start, which may be
// higher. The change is durable only after the log directory has stored a recovery point. The next Retain deletes
// the segments below it.
//
// It fails with ErrKept, ErrOutOfRange, ErrNotLeader or ErrOffline.
func (p *Partition) Trim(to model.Offset) (start model.Offset, err error) {
	var w woken
	defer w.wake()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.usableLocked(); err != nil {
		return model.NoOffset, err
	}
	committed := p.mu.replica.Committed()
	switch cfg := p.config.Load(); {
	case cfg.Compact && !cfg.Delete:
		return model.NoOffset, ErrKept
	case to == ToCommitted:
		to = committed
	case to < 0 || to > committed:
		return model.NoOffset, ErrOutOfRange
	}
	if err := p.Log().SetStart(to); err != nil {
		return model.NoOffset, err
	}
	start = p.Log().Start()
	p.mu.producers.LogStart(start)
	p.mu.replica.RequireStart(start)
	p.mu.waiters.noReaders(&w) // Fetches that wait below the new start must get an error.
	return start, nil
}
