package authn

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"slices"
)

// interBrokerIterations is the SCRAM iteration count, the same as that of 'barnabas user add'.
const interBrokerIterations = 8192

// Login is a user name with its password.
type Login struct{ User, Password string }

// InterBrokerUser is the user for inter-broker authentication. Each node takes it from its own configuration. It
// cannot be an ordinary SCRAM user, because those are in the metadata, which a node gets only after authenticating.
type InterBrokerUser struct {
	mechanism string
	// logins holds the login that this node uses, and then the alternate one that other nodes may use.
	logins    []Login
	keys      map[string]Keys // The SCRAM credentials of logins, by user.
	tokenUser func() string   // Set instead of logins for OAUTHBEARER.
}

// NewInterBrokerUser derives the user's SCRAM credential, which takes as long as a client's side of authentication.
// alternate is accepted as well, so that nodes can switch to it one at a time. It is ignored if it has no password.
func NewInterBrokerUser(mechanism string, own, alternate Login) *InterBrokerUser {
	o := &InterBrokerUser{mechanism: mechanism, logins: []Login{own}, keys: map[string]Keys{}}
	if alternate.Password != "" {
		o.logins = append(o.logins, alternate)
	}
	if mechanism == Plain {
		return o
	}
	for _, l := range o.logins {
		k, isSecond := o.keys[l.User]
		if isSecond { // The server sends the salt before it can know which password the client has.
			k.alternate = new(passwordKeys(mechanism, l.Password, k.Salt, k.Iterations))
		} else {
			k = passwordKeys(mechanism, l.Password, []byte(rand.Text()), interBrokerIterations)
		}
		o.keys[l.User] = k
	}
	return o
}

func passwordKeys(mechanism, password string, salt []byte, iterations int) Keys {
	k, of := Keys{Salt: salt, Iterations: iterations}, newScram(mechanism, nil).hash
	if salted, err := pbkdf2.Key(of, password, salt, iterations, of().Size()); err == nil { // On error the keys stay empty and no proof matches.
		k.StoredKey, k.ServerKey = DeriveKeys(of, salted)
	}
	return k
}

// InterBrokerTokenUser returns the InterBrokerUser for OAUTHBEARER. user returns the user in this node's tokens, or
// "" before the first token.
func InterBrokerTokenUser(user func() string) *InterBrokerUser {
	return &InterBrokerUser{mechanism: Bearer, tokenUser: user}
}

// Name returns the name that this node uses. It is empty for a nil receiver, and before the first OAUTHBEARER token.
func (o *InterBrokerUser) Name() string {
	switch {
	case o == nil:
		return ""
	case o.mechanism == Bearer:
		return o.tokenUser()
	}
	return o.logins[0].User
}

// Is reports whether user is the inter-broker user, under its own or its alternate name. A nil receiver matches no user.
func (o *InterBrokerUser) Is(user string) bool {
	return o != nil && user != "" && (o.Name() == user || slices.ContainsFunc(o.logins, func(l Login) bool { return l.User == user }))
}

// IsScramUser reports whether the configuration determines the SCRAM password of user.
func (o *InterBrokerUser) IsScramUser(user string) bool {
	_, ok := o.keys[user]
	return ok
}

// HasPassword reports whether a credential of a SCRAM mechanism is for the configured password of user. If the user has two,
// only the one that this node uses counts.
func (o *InterBrokerUser) HasPassword(mechanism, user string, k Keys) bool {
	i := slices.IndexFunc(o.logins, func(l Login) bool { return l.User == user })
	return i >= 0 && hmac.Equal(passwordKeys(mechanism, o.logins[i].Password, k.Salt, k.Iterations).StoredKey, k.StoredKey)
}

// alternatePlain returns the alternate password of a PLAIN user. The user's own is among the listener's users, as in Kafka.
func (o *InterBrokerUser) alternatePlain(user string) (password string, ok bool) {
	if o == nil || o.mechanism != Plain || len(o.logins) < 2 {
		return "", false
	}
	return o.logins[1].Password, o.logins[1].User == user
}

// AddTo lets the inter-broker user authenticate. With SCRAM it overrides a user of the same name in the metadata, which may
// be empty or stale on a node that others must reach. Requests to change that user are therefore rejected.
func (o *InterBrokerUser) AddTo(u *Users) {
	others := u.Scram
	u.nodes = o
	u.Scram = func(mechanism, user string) (k Keys, found bool) {
		if others != nil {
			k, found = others(mechanism, user) // Do the lookup even for the inter-broker user, so that timing does not reveal its name.
		}
		if own, ok := o.keys[user]; ok && mechanism == o.mechanism {
			return own, true
		}
		return k, found
	}
}
