package tiering

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
)

// ownerLease is how long a node relies on a check of the owner. A cluster that has been taken over begins no write later
// than that.
const ownerLease = 30 * time.Second

// ownerCheck shares one check of the owner among a node's workers.
type ownerCheck struct {
	watch      remote.OwnerWatch
	generation atomic.Int64 // That of the last check that succeeded.

	turn    chan struct{} // Holds a token during a check, and guards the fields below.
	expires time.Time
	err     error
}

// CheckOwner returns nil if this cluster owned the remote storage a moment ago. It must precede every write and
// deletion. It fails with [remote.ErrNoOwner] or [remote.ErrOtherOwner].
func (m *Manager) CheckOwner(ctx context.Context) error {
	if m.isReadOnly() {
		return errReadOnly
	}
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
	o, err := m.ownership(ctx)
	err = explainNoOwner(err)
	// Without a term, only the cluster id counts, as in earlier releases. The controller then checks the first topic.
	if err == nil && !o.IsHeld() && !hasTopic(m.opts.Image(), metadata.RemoteLive, metadata.RemoteDeleted) {
		err = fmt.Errorf("%w: the active controller has not claimed it yet; its log says why", remote.ErrNoOwner)
	}
	switch c.err = err; {
	case err == nil:
		c.expires = began.Add(ownerLease)
		c.generation.Store(o.Owner.Generation)
	case ctx.Err() == nil:
		c.expires = time.Now().Add(tick)
	}
	return err
}

// OwnedGeneration is [Manager.CheckOwner], and also returns the generation of the ownership.
func (m *Manager) OwnedGeneration(ctx context.Context) (int64, error) {
	err := m.CheckOwner(ctx)
	return m.owner.generation.Load(), err
}

// ownership lists the owner of the remote storage. It fails unless that has this cluster's id and no foreign term.
func (m *Manager) ownership(ctx context.Context) (remote.Ownership, error) {
	o, err := m.owner.watch.OwnershipOf(ctx, m.store, m.opts.ClusterID)
	if err != nil {
		return o, err
	}
	return o, o.CheckTerm(m.opts.Image().OwnerTerms()) // The image is read last, so that it is not older than the listing.
}

// hasTopic reports whether any storage id is in one of the states.
func hasTopic(image *metadata.Image, states ...metadata.RemoteState) bool {
	return slices.ContainsFunc(image.RemoteTopics(), func(t metadata.RemoteTopic) bool { return slices.Contains(states, t.State) })
}
