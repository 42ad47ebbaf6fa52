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

// openTrust loads the inter-broker TLS state. It must run before any other node is contacted.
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

// followTrust applies the cluster's inter-broker TLS step. It ignores images from before this incarnation's
// registration, which startup replays and which would roll the step back.
func (b *Broker) followTrust(image *metadata.Image) error {
	if epoch := b.cluster.BrokerEpoch(); epoch < 0 || int64(image.End()) <= epoch {
		return nil
	}
	return b.trust.Follow(clustertls.Step(image.Feature(clustertls.Feature)), image.End())
}

// staySecured persists the effect of cluster.key in the metadata, and so on every node. A cluster that started with
// the setting must not fall back to plaintext if it is later missing.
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

// answerTrust responds to the controller. It first retries a step that could not be persisted, and reports any
// error.
func (b *Broker) answerTrust(question []byte) []byte {
	if err := b.followTrust(b.quorum.Image()); err != nil {
		return clustertls.Refusal(err)
	}
	return b.trust.Answer(question, b.quorum.Epoch())
}

// askTrust implements [active.Options.RequestTrust].
func (c *cluster) askTrust(ctx context.Context, id model.NodeID, question []byte) ([]byte, error) {
	if id == c.b.self() {
		return c.b.answerTrust(question), nil
	}
	return opened(c.AskNode(ctx, id, envelope(question)))
}

// takesPlain implements [active.Options.AcceptsPlaintext].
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

// knock checks whether an address accepts a caller with these options as a cluster node, and returns
// [conn.ErrUnsupported] if not. Every node rejects the empty envelope, but only other nodes get that response.
func knock(ctx context.Context, o peers.Options, address string) error {
	p := peers.New(o)
	defer p.Close()
	_, err := p.Ask(ctx, address, envelope([]byte{}))
	return err
}

// envelope wraps a Barnabas-specific message in an Envelope request.
func envelope(question []byte) wire.Request {
	q := wire.NewEnvelopeRequest()
	q.RequestData, q.ClientHostAddress = question, []byte{}
	return q
}

// opened returns the payload of an Envelope response.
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
