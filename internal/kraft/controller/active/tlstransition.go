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
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// securePatience is the timeout for all steps. It is shorter than that of a node that forwarded the request.
	securePatience = 20 * time.Second
	// confirmAgain is the retry interval for a node that has not confirmed.
	confirmAgain = 50 * time.Millisecond
)

// walk is the transition of a cluster to a [clustertls.Step] within one controller term.
type walk struct {
	*Controller
	epoch  model.Epoch
	to     clustertls.Step
	key    []byte
	turned error // Why the transition is being rolled back.
}

// Secure moves the cluster to a step, through all intermediate steps, and returns once every node has confirmed it.
// If it is interrupted, the cluster stays available and the next call resumes. With dryRun it only checks that all
// nodes are ready.
func (c *Controller) Secure(ctx context.Context, to clustertls.Step, dry bool) error {
	ctx, cancel := context.WithTimeout(ctx, securePatience)
	defer cancel()
	select {
	case c.securing <- struct{}{}:
		defer func() { <-c.securing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	epoch, _ := c.opts.Quorum.Leads()
	w := &walk{Controller: c, epoch: epoch, to: to, key: c.opts.NewKey()}
	for {
		var image *metadata.Image // The latest image: the last step may be committed but not yet published here.
		if err := c.decide(ctx, func(i *metadata.Image) []metadata.Record { image = i; return nil }); err != nil {
			return err
		}
		if err := w.confirm(ctx, image); err != nil || dry || stepOf(image) == w.to {
			return cmp.Or(err, w.turned)
		}
		if stepOf(image) == clustertls.DialTLS && w.to < clustertls.DialTLS && len(image.Nodes()) > 1 {
			if err := w.tryPlain(ctx, image); err != nil {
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

// confirm returns when all nodes have taken the step of an image.
func (w *walk) confirm(ctx context.Context, image *metadata.Image) error {
	return w.each(ctx, image, func(b *metadata.Broker, l clustertls.Line) error {
		switch {
		case !b.Supports(clustertls.Feature):
			return hopeless{errors.New("it runs an older release or Kafka, or its inter-broker listener is not PLAINTEXT")}
		case b.Fenced:
			return hopeless{errors.New("it is down, and could not rejoin afterwards: start it, or remove it")}
		}
		s, err := l.Status(w.epoch)
		switch {
		case err != nil:
			return err
		case s.Pinned && w.to < clustertls.RefusePlain:
			return hopeless{errors.New("it has cluster.key: start it without that setting")}
		case s.Step != stepOf(image):
			return fmt.Errorf("it is at %q", s.Step)
		}
		return nil
	})
}

// tryPlain rolls back if the nodes can recognize each other only by the key. One step further, no controller could
// undo the change.
func (w *walk) tryPlain(ctx context.Context, image *metadata.Image) error {
	return w.each(ctx, image, func(b *metadata.Broker, _ clustertls.Line) error {
		takes, err := w.opts.TakesPlain(ctx, b.ID)
		if err == nil && !takes {
			w.to, w.turned = clustertls.RefusePlain, refusal(clustertls.RefusePlain, b.ID,
				errors.New("without the key it could not recognize the other nodes: they need a dedicated listener and, if ACLs are enforced, must be in super.users"))
		}
		return err
	})
}

// step proposes the next step, unless a node has joined or restarted since the confirmed image.
func (w *walk) step(ctx context.Context, confirmed *metadata.Image) error {
	at := stepOf(confirmed)
	next := at + clustertls.Step(cmp.Compare(w.to, at))
	if next > at && next <= clustertls.DialTLS { // Repeat before the second step, because nodes can join without the key until then.
		if err := w.each(ctx, confirmed, func(_ *metadata.Broker, l clustertls.Line) error { return l.HandOver(w.epoch, w.key) }); err != nil {
			return err
		}
	}
	sameLife := func(a, b *metadata.Broker) bool { return a.ID == b.ID && a.Epoch == b.Epoch }
	return w.decide(ctx, func(image *metadata.Image) []metadata.Record {
		if !w.leads() || !slices.EqualFunc(image.Nodes(), confirmed.Nodes(), sameLife) {
			return nil
		}
		return []metadata.Record{{Message: metadata.FeatureRecord(clustertls.Feature, int16(next))}}
	})
}

func (w *walk) leads() bool {
	epoch, leads := w.opts.Quorum.Leads()
	return leads && epoch == w.epoch
}

// hopeless marks an error that retrying cannot fix.
type hopeless struct{ error }

// each calls try for every node, retrying until it succeeds.
func (w *walk) each(ctx context.Context, image *metadata.Image, try func(*metadata.Broker, clustertls.Line) error) error {
	for _, b := range image.Nodes() {
		line := func(question []byte) ([]byte, error) { return w.opts.AskTrust(ctx, b.ID, question) }
		for {
			if !w.leads() {
				return wire.NotController
			}
			err := try(b, line)
			if err == nil {
				break
			}
			if errors.As(err, new(hopeless)) || !wait(ctx, confirmAgain) {
				return refusal(stepOf(image), b.ID, err)
			}
		}
	}
	return nil
}

func refusal(at clustertls.Step, by model.NodeID, why error) error {
	return &controller.Refusal{Why: wire.FeatureUpdateFailed, Message: fmt.Sprintf("The cluster stays at %q because of node %d: %v.", at, by, why)}
}

// wait sleeps for d, and returns false if ctx ends first.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
