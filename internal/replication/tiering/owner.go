package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// ownerLease is how long a node relies on a check of the owner. A cluster that has been taken over begins no write later
// than that.
const ownerLease = 30 * time.Second

// ownerCheck shares one check of the owner among a node's workers.
type ownerCheck struct {
	turn    chan struct{} // Holds a token during a check, and guards the other fields.
	expires time.Time
	err     error
}

// CheckOwner returns nil if this cluster owned the remote storage a moment ago. It must precede every write and
// deletion. It fails with [remote.ErrNoOwner] or [remote.ErrOtherOwner].
func (m *Manager) CheckOwner(ctx context.Context) error {
	c := &m.owner
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	began := time.Now()
	if began.Before(c.expires) {
		return c.err
	}
	err := remote.CheckOwner(ctx, m.store, m.opts.ClusterID)
	if errors.Is(err, remote.ErrNoOwner) {
		err = fmt.Errorf("%w: check that remote.storage.url names the same location on every node", err)
	}
	switch c.err = err; {
	case err == nil:
		c.expires = began.Add(ownerLease)
	case ctx.Err() == nil:
		c.expires = time.Now().Add(tick)
	}
	return err
}
