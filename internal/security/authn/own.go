package authn

import (
	"crypto/pbkdf2"
	"crypto/rand"
)

// ownRounds is as often as barnabas user add has a password hashed.
const ownRounds = 8192

// Own is the user that this node logs in with at others. They know it by their own configuration: the
// users of SCRAM are in the metadata, which nodes get after they have logged in.
type Own struct {
	mechanism string
	user      func() string
	keys      Keys
}

// NewOwn takes as long as a client's side of a login.
func NewOwn(mechanism, user, password string) *Own {
	o := &Own{mechanism, func() string { return user }, Keys{Salt: []byte(rand.Text()), Iterations: ownRounds}}
	of := newScram(mechanism, nil).hash
	if salted, err := pbkdf2.Key(of, password, o.keys.Salt, ownRounds, of().Size()); err == nil { // Else no proof fits.
		o.keys.StoredKey, o.keys.ServerKey = Proofs(of, salted)
	}
	return o
}

// OwnOfTokens is the user whom this node's tokens name; "" while it has had none.
func OwnOfTokens(user func() string) *Own { return &Own{mechanism: Bearer, user: user} }

// Is reports whether a user is that one. Nobody is a nil Own.
func (o *Own) Is(user string) bool { return o != nil && user != "" && o.user() == user }

// AddTo lets it log in by SCRAM. A user of its name in the metadata does not count: with another password there
// nodes would stay apart, and nobody could change it back.
func (o *Own) AddTo(u *Users) {
	others := u.Scram
	u.Scram = func(mechanism, user string) (k Keys, found bool) {
		if others != nil {
			k, found = others(mechanism, user) // For everybody, or the time would tell the name.
		}
		if mechanism == o.mechanism && o.Is(user) {
			return o.keys, true
		}
		return k, found
	}
}
