package active

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/wire"
)

// drainTime lets the requests on the old key's connections finish before those are closed. A replica fetch waits for
// half a second by default.
const drainTime = 2 * time.Second

// keyRotation moves a cluster through the phases of a key rotation within one controller term.
type keyRotation struct {
	nodeRounds
	// key is the new key and recipients the image of the nodes that got it. Both are nil until this call has sent a key.
	key        []byte
	recipients *metadata.Image
}

// RotateKey moves the cluster to a phase of a key rotation, and returns once every node has confirmed it. If it is
// interrupted, the cluster stays available. With dryRun it only checks that all nodes are ready.
//
// A whole rotation takes two calls, for DialNewKey and then for OneKey, so that each can be repeated safely. A single call
// would also close the connection on which it was forwarded.
func (c *Controller) RotateKey(ctx context.Context, to clustertls.Phase, dryRun bool) error {
	return c.withNodeRounds(ctx, func(ctx context.Context, rounds nodeRounds) error {
		r := &keyRotation{nodeRounds: rounds}
		for {
			image, err := r.latestImage(ctx)
			if err != nil {
				return err
			}
			if stepOf(image) != clustertls.RejectPlain {
				return &controller.Rejection{Cause: wire.FeatureUpdateFailed, Message: "The cluster has no key to rotate: run barnabas cluster secure first."}
			}
			if err := r.confirm(ctx, image); err != nil || dryRun || phaseOf(image) == to {
				return err
			}
			if err := r.advance(ctx, image); err != nil {
				return err
			}
		}
	})
}

func phaseOf(image *metadata.Image) clustertls.Phase {
	return clustertls.Phase(image.Feature(clustertls.RotationFeature))
}

// confirm waits until every node has confirmed the phase recorded in image.
func (r *keyRotation) confirm(ctx context.Context, image *metadata.Image) error {
	return r.forEachNode(ctx, image, func(b *metadata.Broker, l clustertls.Sender) error {
		switch {
		case !b.Supports(clustertls.RotationFeature):
			return permanentError{errors.New("it runs a release that cannot rotate the key: upgrade it")}
		case b.Fenced:
			return permanentError{errNodeDown}
		}
		s, err := l.Status(r.epoch)
		switch {
		case err != nil:
			return err
		case s.Step != clustertls.RejectPlain || s.Phase != phaseOf(image):
			return fmt.Errorf("it is at %q with %q", s.Step, s.Phase)
		case s.Phase == clustertls.AcceptNewKey && r.key != nil && s.NewKey != clustertls.Fingerprint(r.key):
			// Any holder of the old key can send a node a key, but no longer in this phase.
			return permanentError{errors.New("it lacks the key that the controller has sent: check that all registered nodes are yours, and run the command again")}
		}
		return nil
	})
}

// advance proposes the phase after the confirmed one.
func (r *keyRotation) advance(ctx context.Context, confirmed *metadata.Image) error {
	next := phaseOf(confirmed) + 1
	switch phaseOf(confirmed) {
	case clustertls.OneKey:
		if err := r.sendKey(ctx, confirmed); err != nil {
			return err
		}
	case clustertls.AcceptNewKey:
		if r.key == nil { // The origin of the nodes' new key is unknown. No node connects with it yet, so discard it.
			next = clustertls.OneKey
		}
	case clustertls.DialNewKey:
		if !backoff.Sleep(ctx, drainTime) {
			return ctx.Err()
		}
	case clustertls.RejectOldKey:
		next = clustertls.OneKey
	}
	return r.proposeLevel(ctx, confirmed, clustertls.RotationFeature, int16(next))
}

// sendKey sends a new key to the nodes that were registered at the first attempt. The old key is enough to register, so a
// registration must not be a way to request the new one.
func (r *keyRotation) sendKey(ctx context.Context, image *metadata.Image) error {
	if r.key == nil {
		r.key, r.recipients = clustertls.RandomKey(), image
	}
	return r.forEachNode(ctx, image, func(b *metadata.Broker, l clustertls.Sender) error {
		for _, recipient := range r.recipients.Nodes() {
			if sameIncarnation(b, recipient) {
				return l.SendNewKey(r.epoch, r.key)
			}
		}
		return permanentError{errors.New("it has registered during the rotation: check that it is yours, and run the command again")}
	})
}
