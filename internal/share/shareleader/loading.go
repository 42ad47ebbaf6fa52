package shareleader

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/tiering"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// remoteRetry is how soon a read from remote storage is repeated if no load wakes it, as when the cache is busy.
const remoteRetry = 100 * time.Millisecond

// errLoading ends a read whose records are on their way from the disk or from remote storage. A [loadWaker] is called when it
// is worth trying again.
var errLoading = errors.New("shareleader: the records are being loaded")

// withRemote calls a read that may need remote storage. If the read has to wait, or remote storage has failed, it returns
// errLoading.
func (p *Partition) withRemote(read func(remote.Waker) error) error {
	w := (*loadWaker)(p)
	err := read(w)
	if errors.Is(err, tiering.ErrPending) || errors.Is(err, tiering.ErrUnavailable) {
		time.AfterFunc(remoteRetry, w.Wake)
		return errLoading
	}
	return err
}

// loadWaker is a Partition as a waiter for the disk or for remote storage.
type loadWaker Partition

// Wake implements [remote.Waker].
func (w *loadWaker) Wake() {
	p := (*Partition)(w)
	p.mu.Lock()
	p.mu.awaitsLoad, p.mu.loadEnded = false, true
	p.callNextAndUnlock()
}

// yieldTurn ends a turn that got errLoading. The waiter stays queued, and no waiter gets a turn until the load has ended.
func (p *Partition) yieldTurn() {
	p.mu.Lock()
	p.mu.reading, p.mu.awaitsLoad = false, !p.mu.loadEnded
	p.unlockAndAct()
}
