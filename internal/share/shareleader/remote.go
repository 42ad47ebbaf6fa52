package shareleader

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/tiering"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// remoteRetry is how soon a read from remote storage is repeated if no load wakes it, as when the cache is busy.
const remoteRetry = 100 * time.Millisecond

// withRemote calls a read that may need remote storage. If the read has to wait, or remote storage has failed, it returns
// [tiering.ErrPending]. No waiter then gets a turn until it is worth trying again.
func (p *Partition) withRemote(read func(remote.Waker) error) error {
	w := (*remoteWaker)(p)
	if !p.replica.Config().Tiering.IsOn() {
		return read(w)
	}
	p.mu.Lock()
	p.mu.awaitsRemote = true // The wakeup may arrive before read returns.
	p.mu.Unlock()
	err := read(w)
	if errors.Is(err, tiering.ErrPending) || errors.Is(err, tiering.ErrUnavailable) {
		time.AfterFunc(remoteRetry, w.Wake)
		return tiering.ErrPending
	}
	w.Wake()
	return err
}

// remoteWaker is a Partition as a waiter for remote storage.
type remoteWaker Partition

// Wake implements [remote.Waker].
func (w *remoteWaker) Wake() {
	p := (*Partition)(w)
	p.mu.Lock()
	p.mu.awaitsRemote = false
	p.callNextAndUnlock()
}

// yieldTurn ends a turn that is waiting for remote storage. The waiter stays queued.
func (p *Partition) yieldTurn() {
	p.mu.Lock()
	p.mu.reading = false
	p.unlockAndAct()
}
