// Package authn finds out who a client is, by SASL: PLAIN, SCRAM and OAUTHBEARER, with Kafka's answers.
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

// Mechanisms are those that work.
func Mechanisms() []string { return []string{Plain, ScramSHA256, ScramSHA512, Bearer} }

// Keys prove a password by SCRAM, and are no password.
type Keys struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// Users knows the passwords.
type Users struct {
	// Plain has those of PLAIN by name.
	Plain map[string]string
	// Scram finds the keys of a user for a mechanism, and takes as long if there are none.
	Scram func(mechanism, user string) (Keys, bool)
	// Delegated finds the secret of a delegation token, which is its password in base64; nil is that there is none.
	Delegated func(id string) (secret []byte, owner string, until time.Time)
	// Others calls each for every user of a mechanism: who does not exist looks like one of them.
	Others func(mechanism string, each func(user string, k Keys))
	// Token tells whose a token is, and until when.
	Token func(text string) (user string, until time.Time, err error)
	// Secret is a random text of this process. Who asks for a user that does not exist is
	// answered as if there was one.
	Secret []byte
	// Cluster is a text that all nodes know, and that nobody is told before he has logged in.
	Cluster string
}

// Refusal is why somebody is not let in, in Kafka's words.
type Refusal struct{ Message string }

func (r *Refusal) Error() string { return r.Message }

func refuse(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// Dialogue is a client that says who it is.
type Dialogue struct {
	users     *Users
	mechanism string
	scram     *scram // Of SCRAM.
	bearer    bearer // Of OAUTHBEARER.
	user      string // Once it has been proven.
	why       error  // See Why.
	owner     string // Of a delegation token.
}

// Begin takes one of Mechanisms.
func (u *Users) Begin(mechanism string) (*Dialogue, error) {
	d := &Dialogue{users: u, mechanism: mechanism}
	if mechanism == Plain || mechanism == Bearer && u.Token != nil {
		return d, nil
	}
	if !slices.Contains(Mechanisms(), mechanism) || mechanism == Bearer {
		return nil, errors.New("access: unknown mechanism")
	}
	d.scram = newScram(mechanism, func(user string, isToken bool) Keys {
		if isToken {
			return d.tokenKeys(user)
		}
		invented := u.nobody(mechanism, user) // For everybody, or the time would tell who exists.
		if k, ok := u.Scram(mechanism, user); ok {
			return k
		}
		return invented
	})
	return d, nil
}

// Next takes what the client says, and returns the answer. Done says that it has proven who it
// is: see User. An error is a [*Refusal].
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

// User is who the client is, or "".
func (d *Dialogue) User() string { return d.user }

// plain reads the one message of PLAIN (RFC 4616): who to be, who one is, the password.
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

// same takes as long for one text as for another, however long they are.
func (d *Dialogue) same(a, b []byte) bool {
	sum := func(b []byte) []byte {
		m := hmac.New(sha256.New, d.users.Secret)
		m.Write(b)
		return m.Sum(nil)
	}
	return subtle.ConstantTimeCompare(sum(a), sum(b)) == 1
}
