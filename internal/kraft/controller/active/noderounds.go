package active

import (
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
	// secureTimeout limits the total time of Secure or RotateKey. It is shorter than the timeout of a node that
	// forwards the request.
	secureTimeout = 20 * time.Second
	// confirmRetryInterval is the retry interval for a node that has not confirmed.
	confirmRetryInterval = 50 * time.Millisecond
)

var errNodeDown = errors.New("the node is down, and would be unable to rejoin after the change: start it, or remove it")

// nodeRounds makes changes to inter-broker TLS, each of which all nodes must confirm, within one controller term.
type nodeRounds struct {
	*Controller
	epoch model.Epoch
}

// withNodeRounds runs change once no other one is in progress.
func (c *Controller) withNodeRounds(ctx context.Context, change func(context.Context, nodeRounds) error) error {
	ctx, cancel := context.WithTimeout(ctx, secureTimeout)
	defer cancel()
	select {
	case c.securing <- struct{}{}:
		defer func() { <-c.securing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	epoch, _ := c.opts.Quorum.Leads()
	return change(ctx, nodeRounds{c, epoch})
}

// latestImage includes a level that is committed but not yet published on this node.
func (w nodeRounds) latestImage(ctx context.Context) (*metadata.Image, error) {
	var image *metadata.Image
	if err := w.decide(ctx, func(i *metadata.Image) []metadata.Record { image = i; return nil }); err != nil {
		return nil, err
	}
	return image, nil
}

// proposeLevel sets a feature's level, unless a node has joined or restarted since the confirmed image.
func (w nodeRounds) proposeLevel(ctx context.Context, confirmed *metadata.Image, feature string, level int16) error {
	return w.decide(ctx, func(image *metadata.Image) []metadata.Record {
		if !w.leads() || !slices.EqualFunc(image.Nodes(), confirmed.Nodes(), sameIncarnation) {
			return nil
		}
		return []metadata.Record{{Message: metadata.FeatureRecord(feature, level)}}
	})
}

func sameIncarnation(a, b *metadata.Broker) bool { return a.ID == b.ID && a.Epoch == b.Epoch }

func (w nodeRounds) leads() bool {
	epoch, leads := w.opts.Quorum.Leads()
	return leads && epoch == w.epoch
}

// permanentError marks an error that retrying cannot fix.
type permanentError struct{ error }

// forEachNode calls try for every node, retrying until it succeeds.
func (w nodeRounds) forEachNode(ctx context.Context, image *metadata.Image, try func(*metadata.Broker, clustertls.Sender) error) error {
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
				return transitionError(stageOf(image), b.ID, err)
			}
		}
	}
	return nil
}

// stageOf returns the phase of a key rotation in progress, and otherwise the step.
func stageOf(image *metadata.Image) fmt.Stringer {
	if phase := phaseOf(image); phase != clustertls.OneKey {
		return phase
	}
	return stepOf(image)
}

func transitionError(at fmt.Stringer, by model.NodeID, why error) error {
	return &controller.Rejection{Cause: wire.FeatureUpdateFailed, Message: fmt.Sprintf("The cluster stays at %q because of node %d: %v.", at, by, why)}
}
