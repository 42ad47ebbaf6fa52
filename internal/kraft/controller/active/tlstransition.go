package active

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// secureTimeout limits the total time for all steps of Secure. It is shorter than the timeout of a node that
	// forwards the request.
	secureTimeout = 20 * time.Second
	// confirmRetryInterval is the retry interval for a node that has not confirmed.
	confirmRetryInterval = 50 * time.Millisecond
)

// tlsTransition is the transition of a cluster to a [clustertls.Step] within one controller term.
type tlsTransition struct {
	*Controller
	epoch         model.Epoch
	targetStep    clustertls.Step
	key           []byte
	rollbackCause error // Why the transition is being rolled back.
}

// Secure moves the cluster to a step, through all intermediate steps, and returns once every node has confirmed it.
// If it is interrupted, the cluster stays available and the next call resumes. With dryRun it only checks that all
// nodes are ready.
func (c *Controller) Secure(ctx context.Context, to clustertls.Step, dryRun bool) error {
	ctx, cancel := context.WithTimeout(ctx, secureTimeout)
	defer cancel()
	select {
	case c.securing <- struct{}{}:
		defer func() { <-c.securing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	epoch, _ := c.opts.Quorum.Leads()
	w := &tlsTransition{Controller: c, epoch: epoch, targetStep: to, key: c.opts.NewKey()}
	for {
		var image *metadata.Image // Use the latest image, because the last step may be committed but not yet published on this node.
		if err := c.decide(ctx, func(i *metadata.Image) []metadata.Record { image = i; return nil }); err != nil {
			return err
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
			return permanentError{errors.New("the node is down, and would be unable to rejoin after the change: start it, or remove it")}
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
	sameIncarnation := func(a, b *metadata.Broker) bool { return a.ID == b.ID && a.Epoch == b.Epoch }
	return w.decide(ctx, func(image *metadata.Image) []metadata.Record {
		if !w.leads() || !slices.EqualFunc(image.Nodes(), confirmed.Nodes(), sameIncarnation) {
			return nil
		}
		return []metadata.Record{{Message: metadata.FeatureRecord(clustertls.Feature, int16(next))}}
	})
}

func (w *tlsTransition) leads() bool {
	epoch, leads := w.opts.Quorum.Leads()
	return leads && epoch == w.epoch
}

// permanentError marks an error that retrying cannot fix.
type permanentError struct{ error }

// forEachNode calls try for every node, retrying until it succeeds.
func (w *tlsTransition) forEachNode(ctx context.Context, image *metadata.Image, try func(*metadata.Broker, clustertls.Sender) error) error {
	for _, b := range image.Nodes() {
		line := func(request []byte) ([]byte, error) { return w.opts.RequestTrust(ctx, b.ID, request) }
		for {
			if !w.leads() {
				return wire.NotController
			}
			err := try(b, line)
			if err == nil {
				break
			}
			if errors.As(err, new(permanentError)) || !backoff.Sleep(ctx, confirmRetryInterval) {
				return transitionError(stepOf(image), b.ID, err)
			}
		}
	}
	return nil
}

func transitionError(at clustertls.Step, by model.NodeID, why error) error {
	return &controller.Rejection{Cause: wire.FeatureUpdateFailed, Message: fmt.Sprintf("The cluster stays at %q because of node %d: %v.", at, by, why)}
}
