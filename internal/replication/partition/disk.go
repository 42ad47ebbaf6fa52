package partition

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

// ErrMoved means that the partition has moved to another log directory.
var ErrMoved = errors.New("partition: moved to another data directory")

// Home is the owner of the log directory that holds a partition. Partitions call it concurrently. Only Full and
// NoSpace are called under a partition's lock, and only Space may block.
type Home interface {
	// Dirty reports that there is data to sync. It is called once until the next BeginSyncOf.
	Dirty(*Partition)
	// Grown reports that records were appended. It is called once until the next BeginMarkOf.
	Grown(*Partition)
	// Full is called before each append, under the partition's lock. While it returns true, appends are rejected
	// because the remaining space is reserved.
	Full() bool
	// NoSpace reports, under the partition's lock, that an append failed for lack of space.
	NoSpace()
	// Space announces an append of the given size. awaited is whether a producer waits for it, which is false for a
	// replica that is catching up. Space may block briefly to free disk space.
	Space(cfg *config.Topic, bytes int, awaited bool)
	// Wrote reports the end of an append announced by Space, whether or not it succeeded.
	Wrote(bytes int)
	// StartMoved reports that a follower has taken a new log start offset from its leader. The Home makes it
	// durable and then calls [Partition.StartKept].
	StartMoved(*Partition)
	// Failed reports, once, that the partition went offline and why.
	Failed(*Partition, error)
	// InSync reports that the leader has an ISR change to propose. See [Partition.Wish].
	InSync(*Partition)
}

// NoHome is a Home that does nothing.
type NoHome struct{}

// Dirty implements [Home].
func (NoHome) Dirty(*Partition) {}

// Grown implements [Home].
func (NoHome) Grown(*Partition) {}

// Full implements [Home].
func (NoHome) Full() bool { return false }

// NoSpace implements [Home].
func (NoHome) NoSpace() {}

// Space implements [Home].
func (NoHome) Space(*config.Topic, int, bool) {}

// Wrote implements [Home].
func (NoHome) Wrote(int) {}

// StartMoved implements [Home].
func (NoHome) StartMoved(*Partition) {}

// Failed implements [Home].
func (NoHome) Failed(*Partition, error) {}

// InSync implements [Home].
func (NoHome) InSync(*Partition) {}

// place pairs a log with the owner of its directory. It is replaced as a whole, under the partition's lock, when
// the partition moves to another log directory.
type place struct {
	Home
	log *commitlog.Log
}

func newPlace(o *Options, log *commitlog.Log) *place {
	if o.Home == nil {
		return &place{NoHome{}, log}
	}
	return &place{o.Home, log}
}

// Log returns the partition's log, for recovery points, retention and sizes. Appends must go through the partition.
// A move between log directories replaces the log and closes the old one.
func (p *Partition) Log() *commitlog.Log { return p.place.Load().log }

// Home returns the owner of the partition's current log directory.
func (p *Partition) Home() Home { return p.place.Load().Home }

// Fail takes the partition offline: its disk can no longer be trusted.
func (p *Partition) Fail(err error) {
	var w woken
	p.mu.Lock()
	p.failLocked(err, &w)
	p.mu.Unlock()
	w.wake()
}

// failLocked takes the partition offline, arranges to notify its Home after unlocking, and returns the error to
// report.
func (p *Partition) failLocked(err error, w *woken) error {
	p.mu.waiters.everybody(w)
	if p.mu.failed == nil {
		p.mu.failed = offline(err)
		w.then = func() { p.Home().Failed(p, err) }
	}
	return p.mu.failed
}
