package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// openTrust comes before any other node is called.
func (b *Broker) openTrust(dir string) (err error) {
	b.trust, err = clustertls.Open(clustertls.Options{FS: b.opts.FS, Dir: dir, Key: b.config.Cluster.Key, Now: b.opts.Now, Stepped: b.stepped})
	if door := b.config.NodeDoor(); err == nil && b.trust.Step() > clustertls.Plain && !door.Plain() {
		err = fmt.Errorf("the cluster is secured with its own key, but the inter-broker listener %s uses %s: set it back to PLAINTEXT, and run barnabas cluster secure --off before you change it", door.Name, door.Protocol)
	}
	return err
}

func (b *Broker) stepped(from, to clustertls.Step) {
	b.log("broker").Info("inter-broker TLS mode changed", "step", to.String())
	if from >= clustertls.DialTLS != (to >= clustertls.DialTLS) {
		b.cluster.redial()
	}
}

// followTrust takes the step that the cluster has decided on. Images from before this life's
// registration are history, which a start reads again: they would take the node back.
func (b *Broker) followTrust(image *metadata.Image) error {
	if epoch := b.cluster.BrokerEpoch(); epoch < 0 || int64(image.End()) <= epoch {
		return nil
	}
	return b.trust.Follow(clustertls.Step(image.Feature(clustertls.Feature)), image.End())
}

// staySecured has the metadata, and so all disks, say what cluster.key does: a cluster that began with the setting
// must not turn plain because it is missing one day.
func (b *Broker) staySecured(ctx context.Context) {
	for ; ctx.Err() == nil && b.quorum.Image().Feature(clustertls.Feature) < int16(clustertls.RefusePlain); pause(ctx, time.Second) {
		if !b.cluster.Leads() {
			continue
		}
		if err := b.cluster.Secure(ctx, clustertls.RefusePlain, false); err != nil {
			b.log("broker").Debug("not all nodes have stored the cluster key yet", "err", err)
		}
	}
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
		return clustertls.Refusal(err)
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

// takesPlain implements [active.Options.TakesPlain].
func (c *cluster) takesPlain(ctx context.Context, id model.NodeID) (bool, error) {
	at, err := addressOf(c.b.quorum.Image(), id, c.b.config.Cluster.Ways())
	if err != nil {
		return false, err
	}
	if err = knock(ctx, peers.Options{ClientID: "plain", Dial: c.b.opts.Dial}, at); errors.Is(err, conn.ErrUnsupported) {
		return false, nil
	}
	return err == nil, err
}

// knock tries whether an address takes who calls so for a node: if not, that is [conn.ErrUnsupported]. An empty
// envelope is refused by everybody, and only nodes hear that.
func knock(ctx context.Context, o peers.Options, address string) error {
	p := peers.New(o)
	defer p.Close()
	_, err := p.Ask(ctx, address, envelope([]byte{}))
	return err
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

// Secure implements [kafkaapi.Cluster].
func (c *cluster) Secure(ctx context.Context, to clustertls.Step, dry bool) error {
	return c.active.Secure(ctx, to, dry)
}
