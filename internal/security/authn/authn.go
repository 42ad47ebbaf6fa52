// Package authn implements server-side SASL authentication (PLAIN, SCRAM and OAUTHBEARER) with Kafka's responses.
package authn

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Names of mechanisms.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
)

// Mechanisms returns the supported SASL mechanisms.
func Mechanisms() []string { return []string{Plain, ScramSHA256, ScramSHA512, Bearer} }

// Keys are a SCRAM credential. They verify a password without containing it.
type Keys struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// Users provides the credentials for authentication.
type Users struct {
	// Plain maps user names to PLAIN passwords.
	Plain map[string]string
	// Scram returns a user's credential for a mechanism. It must take the same time for an unknown user.
	Scram func(mechanism, user string) (Keys, bool)
	// Delegated looks up a delegation token. Its secret, in base64, is the password; a nil secret means that the
	// token does not exist.
	Delegated func(id string) (secret []byte, owner string, until time.Time)
	// Others calls each for every user of a mechanism. Unknown users are made to resemble one of them.
	Others func(mechanism string, each func(user string, k Keys))
	// Token validates an OAuth token and returns its user and expiry.
	Token func(text string) (user string, until time.Time, err error)
	// Secret is a random per-process value. It is used to respond for an unknown user as if the user existed.
	Secret []byte
	// Cluster is a value that all nodes share and that unauthenticated clients never see.
	Cluster string
}

// Refusal is an authentication failure, with Kafka's message.
type Refusal struct{ Message string }

func (r *Refusal) Error() string { return r.Message }

func refuse(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// Dialogue is one client's SASL exchange.
type Dialogue struct {
	users     *Users
	mechanism string
	scram     *scram // For SCRAM.
	bearer    bearer // For OAUTHBEARER.
	user      string // Set once authenticated.
	why       error  // See FailureCause.
	owner     string // Owner of the delegation token.
}

// Begin starts an exchange with one of Mechanisms.
func (u *Users) Begin(mechanism string) (*Dialogue, error) {
	d := &Dialogue{users: u, mechanism: mechanism}
	if mechanism == Plain || mechanism == Bearer && u.Token != nil {
		return d, nil
	}
	if !slices.Contains(Mechanisms(), mechanism) || mechanism == Bearer {
		return nil, errors.New("authn: unknown mechanism")
	}
	d.scram = newScram(mechanism, func(user string, isToken bool) Keys {
		if isToken {
			return d.tokenKeys(user)
		}
		invented := u.nobody(mechanism, user) // Computed for every user, so that timing does not reveal which exist.
		if k, ok := u.Scram(mechanism, user); ok {
			return k
		}
		return invented
	})
	return d, nil
}

// Next processes a client message and returns the response. done means that the client is authenticated; see User.
// Errors are of type [*Refusal].
func (d *Dialogue) Next(words []byte) (answer []byte, done bool, err error) {
	if d.mechanism == Plain {
		err := d.plain(words)
		return nil, err == nil, err
	}
	if d.mechanism == Bearer {
		return d.bearerNext(words)
	}
	text, done, err := d.scram.next(string(words))
	if err != nil {
		return nil, false, refuse("Authentication failed during authentication due to invalid credentials with SASL mechanism %s", d.mechanism)
	}
	if done {
		if d.user = d.scram.user; d.scram.isToken {
			d.user = d.owner
		}
	}
	return []byte(text), done, nil
}

// User returns the authenticated user, or "".
func (d *Dialogue) User() string { return d.user }

// plain handles the single PLAIN message (RFC 4616): authorization ID, user name and password.
func (d *Dialogue) plain(words []byte) error {
	if n := bytes.Count(words, []byte{0}) + 1; n != 3 {
		return refuse("Invalid SASL/PLAIN response: expected 3 tokens, got %d", n)
	}
	parts := bytes.Split(words, []byte{0})
	as, user, password := string(parts[0]), string(parts[1]), parts[2]
	switch {
	case user == "":
		return refuse("Authentication failed: username not specified")
	case len(password) == 0:
		return refuse("Authentication failed: password not specified")
	}
	want, known := d.users.Plain[user]
	if !d.same(password, []byte(want)) || !known {
		return refuse("Authentication failed: Invalid username or password")
	}
	if as != "" && as != user {
		return refuse("Authentication failed: Client requested an authorization id that is different from username")
	}
	d.user = user
	return nil
}

// same compares a and b without leaking their contents or a length mismatch through timing.
func (d *Dialogue) same(a, b []byte) bool {
	sum := func(b []byte) []byte {
		m := hmac.New(sha256.New, d.users.Secret)
		m.Write(b)
		return m.Sum(nil)
	}
	return subtle.ConstantTimeCompare(sum(a), sum(b)) == 1
}
