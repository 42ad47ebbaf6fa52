package broker

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/oauth"
	"github.com/barnabas-log/barnabas/sasl"
)

// logins holds this node's principals and SASL credentials for inter-broker authentication, by listener. It is set
// at startup.
type logins struct {
	users  map[string]*authn.InterBrokerUser
	proofs map[string]sasl.Mechanism
	// certified has the principal of this node's certificate where that is what identifies it.
	certified map[string]string
}

func (b *Broker) startLogins(ctx context.Context) {
	b.logins = logins{map[string]*authn.InterBrokerUser{}, map[string]sasl.Mechanism{}, certifiedUsers(b.config)}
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

func (b *Broker) startLogin(ctx context.Context, listener string, l *config.NodeLogin) (*authn.InterBrokerUser, sasl.Mechanism) {
	prove := sasl.Plain
	switch l.Mechanism {
	case authn.ScramSHA256:
		prove = sasl.ScramSHA256
	case authn.ScramSHA512:
		prove = sasl.ScramSHA512
	case authn.Bearer:
		h := oauth.NewHolder(l.Grant, b.opts.Now)
		b.running.Go(func() {
			h.Run(ctx, func(err error) {
				b.log("broker").Warn("cannot refresh the OAUTHBEARER token for inter-broker authentication", "listener", listener, "err", err)
			})
		})
		return authn.InterBrokerTokenUser(h.User), sasl.OAuthBearer(h.Token, l.Grant.Extensions)
	}
	return authn.NewInterBrokerUser(l.Mechanism, l.User, l.Password), prove(l.User, l.Password)
}
