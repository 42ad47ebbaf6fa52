package authn

import (
	"crypto/pbkdf2"
	"crypto/rand"
)

// interBrokerIterations is the SCRAM iteration count, the same as that of 'barnabas user add'.
const interBrokerIterations = 8192

// InterBrokerUser is the user for inter-broker authentication. Each node takes it from its own configuration. It
// cannot be an ordinary SCRAM user, because those are in the metadata, which a node gets only after authenticating.
type InterBrokerUser struct {
	mechanism string
	user      func() string
	keys      Keys
}

// NewInterBrokerUser derives the user's SCRAM credential, which takes as long as a client's side of authentication.
func NewInterBrokerUser(mechanism, user, password string) *InterBrokerUser {
	o := &InterBrokerUser{mechanism, func() string { return user }, Keys{Salt: []byte(rand.Text()), Iterations: interBrokerIterations}}
	of := newScram(mechanism, nil).hash
	if salted, err := pbkdf2.Key(of, password, o.keys.Salt, interBrokerIterations, of().Size()); err == nil { // On error the keys stay empty and no proof matches.
		o.keys.StoredKey, o.keys.ServerKey = DeriveKeys(of, salted)
	}
	return o
}

// InterBrokerTokenUser returns the InterBrokerUser for OAUTHBEARER. user returns the user in this node's tokens, or
// "" before the first token.
func InterBrokerTokenUser(user func() string) *InterBrokerUser {
	return &InterBrokerUser{mechanism: Bearer, user: user}
}

// Is reports whether user is the inter-broker user. A nil receiver matches no user.
func (o *InterBrokerUser) Is(user string) bool { return o != nil && user != "" && o.user() == user }

// AddTo lets the inter-broker user authenticate with SCRAM. It overrides a user of the same name in the metadata.
// Otherwise a different password in the metadata would disconnect the nodes, and could then not be changed back.
func (o *InterBrokerUser) AddTo(u *Users) {
	others := u.Scram
	u.Scram = func(mechanism, user string) (k Keys, found bool) {
		if others != nil {
			k, found = others(mechanism, user) // Do the lookup even for the inter-broker user, so that timing does not reveal its name.
		}
		if mechanism == o.mechanism && o.Is(user) {
			return o.keys, true
		}
		return k, found
	}
}
