package active

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/wire"
)

// tlsTransition is the transition of a cluster to a [clustertls.Step] within one controller term.
type tlsTransition struct {
	nodeRounds
	targetStep    clustertls.Step
	key           []byte
	rollbackCause error // Why the transition is being rolled back.
}

// Secure moves the cluster to a step, through all intermediate steps, and returns once every node has confirmed it.
// If it is interrupted, the cluster stays available and the next call resumes. With dryRun it only checks that all
// nodes are ready.
func (c *Controller) Secure(ctx context.Context, to clustertls.Step, dryRun bool) error {
	return c.withNodeRounds(ctx, func(ctx context.Context, rounds nodeRounds) error {
		w := &tlsTransition{nodeRounds: rounds, targetStep: to, key: c.opts.NewKey()}
		return w.run(ctx, dryRun)
	})
}

func (w *tlsTransition) run(ctx context.Context, dryRun bool) error {
	for {
		image, err := w.latestImage(ctx)
		if err != nil {
			return err
		}
		if phaseOf(image) != clustertls.OneKey && w.targetStep != clustertls.RejectPlain {
			return &controller.Rejection{Cause: wire.FeatureUpdateFailed, Message: "A key rotation is unfinished: run barnabas cluster secure --rotate first."}
		}
		if err := w.confirm(ctx, image); err != nil || dryRun || stepOf(image) == w.targetStep {
			return cmp.Or(err, w.rollbackCause)
		}
		if stepOf(image) == clustertls.DialTLS && w.targetStep < clustertls.DialTLS && len(image.Nodes()) > 1 {
			if err := w.checkPlaintextWorks(ctx, image); err != nil {
				return err
			}
		}
		if err := w.step(ctx, image); err != nil {
			return err
		}
	}
}

func stepOf(image *metadata.Image) clustertls.Step {
	return clustertls.Step(image.Feature(clustertls.Feature))
}

// confirm waits until every node has confirmed the TLS step recorded in image.
func (w *tlsTransition) confirm(ctx context.Context, image *metadata.Image) error {
	return w.forEachNode(ctx, image, func(b *metadata.Broker, l clustertls.Sender) error {
		switch {
		case !b.Supports(clustertls.Feature):
			return permanentError{errors.New("it runs an older release or Kafka, or its inter-broker listener is not PLAINTEXT")}
		case b.Fenced:
			return permanentError{errNodeDown}
		}
		s, err := l.Status(w.epoch)
		switch {
		case err != nil:
			return err
		case s.Pinned && w.targetStep < clustertls.RejectPlain:
			return permanentError{errors.New("it has cluster.key: start it without that setting")}
		case s.Step != stepOf(image):
			return fmt.Errorf("it is at %q", s.Step)
		}
		return nil
	})
}

// checkPlaintextWorks starts a rollback if any node needs the cluster key to recognize the other nodes. The check
// must come now: after the next step, no controller could undo the change.
func (w *tlsTransition) checkPlaintextWorks(ctx context.Context, image *metadata.Image) error {
	return w.forEachNode(ctx, image, func(b *metadata.Broker, _ clustertls.Sender) error {
		accepts, err := w.opts.AcceptsPlaintext(ctx, b.ID)
		if err == nil && !accepts {
			w.targetStep, w.rollbackCause = clustertls.RejectPlain, transitionError(clustertls.RejectPlain, b.ID,
				errors.New("without the key it could not recognize the other nodes: they need a dedicated listener and, if ACLs are enforced, must be in super.users"))
		}
		return err
	})
}

// step proposes the next step, unless a node has joined or restarted since the confirmed image.
func (w *tlsTransition) step(ctx context.Context, confirmed *metadata.Image) error {
	at := stepOf(confirmed)
	next := at + clustertls.Step(cmp.Compare(w.targetStep, at))
	if next > at && next <= clustertls.DialTLS { // Send the key before both the first and the second step, because nodes can join without it until the second.
		if err := w.forEachNode(ctx, confirmed, func(_ *metadata.Broker, l clustertls.Sender) error { return l.SendKey(w.epoch, w.key) }); err != nil {
			return err
		}
	}
	return w.proposeLevel(ctx, confirmed, clustertls.Feature, int16(next))
}
