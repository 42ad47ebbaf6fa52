package partition

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

// ErrMoved says that the partition no longer lies where the caller thinks.
var ErrMoved = errors.New("partition: moved to another data directory")

// Home keeps the data directory that partitions lie in. It hears what they need,
// from many goroutines at once; all calls but Full and NoSpace come without a partition's
// lock, and none may wait but Space.
type Home interface {
	// Dirty is told, once until the next BeginSyncOf, that there is something to
	// sync.
	Dirty(*Partition)
	// Grown is told, once until the next BeginMarkOf, that something was appended.
	Grown(*Partition)
	// Full is asked before each append, under the partition's lock: records are
	// refused while it says so, because the space left is for other things.
	Full() bool
	// NoSpace is told, under the partition's lock, that an append failed for lack of space.
	NoSpace()
	// Space is told before each append how many bytes come, the settings of the topic, and
	// whether somebody waits for them: nobody does for those of a copy that catches up. It
	// may take a moment to make space.
	Space(cfg *config.Topic, bytes int, awaited bool)
	// Wrote is told the same bytes when that append has ended, whatever came of it.
	Wrote(bytes int)
	// StartMoved is told that a follower has taken a new log start offset from its leader. It makes
	// that durable and then calls [Partition.StartKept].
	StartMoved(*Partition)
	// Failed is told, once, that the partition went offline and why.
	Failed(*Partition, error)
	// InSync is told that the partition, whose leader this is, has an in-sync set to
	// ask the controller for: see [Partition.Wish].
	InSync(*Partition)
}

// NoHome is the Home of a partition that nobody keeps.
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

// place is a log and who keeps its directory. It is replaced as a whole, under the
// partition's lock, when the partition moves to another data directory.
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

// Log returns the partition's log, for those who keep its directory: marks,
// retention, sizes. Appending goes through the partition. After a move it is
// another one, and this one is closed.
func (p *Partition) Log() *commitlog.Log { return p.place.Load().log }

// Home keeps the directory in which the partition lies now.
func (p *Partition) Home() Home { return p.place.Load().Home }

// Fail takes the partition offline: its disk can no longer be trusted.
func (p *Partition) Fail(err error) {
	var w woken
	p.mu.Lock()
	p.failLocked(err, &w)
	p.mu.Unlock()
	w.wake()
}

// failLocked takes the partition offline, tells who keeps its directory when
// the lock is free, and returns the error to report.
func (p *Partition) failLocked(err error, w *woken) error {
	p.mu.waiters.everybody(w)
	if p.mu.failed == nil {
		p.mu.failed = offline(err)
		w.then = func() { p.Home().Failed(p, err) }
	}
	return p.mu.failed
}
