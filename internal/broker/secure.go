package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/metadata"
	"github.com/barnabas-log/barnabas/internal/peers"
	"github.com/barnabas-log/barnabas/internal/trust"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// openTrust comes before any other node is called.
func (b *Broker) openTrust(dir string) (err error) {
	b.trust, err = trust.Open(trust.Options{FS: b.opts.FS, Dir: dir, Key: b.config.Cluster.Key, Now: b.opts.Now, Stepped: b.stepped})
	if door := b.config.NodeDoor(); err == nil && b.trust.Step() > trust.Plain && !door.Plain() {
		err = fmt.Errorf("the cluster is secured by its own key, and listener %s, by which nodes meet, wants %s: make it PLAINTEXT again, until after barnabas cluster secure --off", door.Name, door.Protocol)
	}
	return err
}

func (b *Broker) stepped(from, to trust.Step) {
	b.log("broker").Info("nodes meet in another way", "step", to.String())
	if from >= trust.DialTLS != (to >= trust.DialTLS) {
		b.cluster.redial()
	}
}

// followTrust takes the step that the cluster has decided on. Images from before this life's
// registration are history, which a start reads again: they would take the node back.
func (b *Broker) followTrust(image *metadata.Image) error {
	if epoch := b.cluster.BrokerEpoch(); epoch < 0 || int64(image.End()) <= epoch {
		return nil
	}
	return b.trust.Follow(trust.Step(image.Feature(trust.Feature)), image.End())
}

// optionalTLS is [listener.Options.OptionalTLS] of a listener.
func (b *Broker) optionalTLS(l config.Listener) func() *tls.Config {
	if !l.Plain() || !slices.Contains(b.config.Cluster.Ways(), l.Name) {
		return nil
	}
	return b.trust.Accepting
}

// answerTrust answers the controller. A step that could not be written is tried again, and it is told why.
func (b *Broker) answerTrust(question []byte) []byte {
	if err := b.followTrust(b.quorum.Image()); err != nil {
		return trust.Refusal(err)
	}
	return b.trust.Answer(question, b.quorum.Epoch())
}

// askTrust implements [active.Options.AskTrust].
func (c *cluster) askTrust(ctx context.Context, id model.NodeID, question []byte) ([]byte, error) {
	if id == c.b.self() {
		return c.b.answerTrust(question), nil
	}
	return opened(c.AskNode(ctx, id, envelope(question)))
}

// envelope carries what no request of Kafka's is for.
func envelope(question []byte) wire.Request {
	q := wire.NewEnvelopeRequest()
	q.RequestData, q.ClientHostAddress = question, []byte{}
	return q
}

// opened is what the answer to an envelope holds.
func opened(answer wire.Response, err error) ([]byte, error) {
	r, err := peers.As[*wire.EnvelopeResponse](answer, err)
	if err != nil {
		return nil, err
	}
	if r.ErrorCode != 0 {
		return nil, wire.ErrorCode(r.ErrorCode)
	}
	return r.ResponseData, nil
}

// Secure implements [api.Cluster].
func (c *cluster) Secure(ctx context.Context, to trust.Step, dry bool) error {
	return c.active.Secure(ctx, to, dry)
}
