package broker

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/internal/access"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/tokens"
	"github.com/barnabas-log/barnabas/sasl"
)

// logins say who this node is and how it proves that, by the listeners where nodes log in. They are set at the start.
type logins struct {
	users  map[string]*access.Own
	proofs map[string]sasl.Mechanism
	// certified has the principal of this node's certificate where that is what identifies it.
	certified map[string]string
}

func (b *Broker) startLogins(ctx context.Context) {
	b.logins = logins{map[string]*access.Own{}, map[string]sasl.Mechanism{}, certifiedUsers(b.config)}
	doors := slices.Clone(b.config.Doors())
	if remote := b.config.Cluster.Remote; remote != nil {
		doors = append(doors, *remote)
	}
	for _, door := range doors {
		if l := b.config.NodeLogin(door); l != nil {
			b.logins.users[door.Name], b.logins.proofs[door.Name] = b.startLogin(ctx, door.Name, l)
		}
	}
}

func (b *Broker) startLogin(ctx context.Context, listener string, l *config.NodeLogin) (*access.Own, sasl.Mechanism) {
	prove := sasl.Plain
	switch l.Mechanism {
	case access.ScramSHA256:
		prove = sasl.ScramSHA256
	case access.ScramSHA512:
		prove = sasl.ScramSHA512
	case access.Bearer:
		h := tokens.NewHolder(l.Grant, b.opts.Now)
		b.running.Go(func() {
			h.Run(ctx, func(err error) {
				b.log("broker").Warn("no new token to log in at other nodes", "listener", listener, "err", err)
			})
		})
		return access.OwnOfTokens(h.User), sasl.OAuthBearer(h.Token, l.Grant.Extensions)
	}
	return access.NewOwn(l.Mechanism, l.User, l.Password), prove(l.User, l.Password)
}
