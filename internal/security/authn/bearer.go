package authn

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Bearer is the mechanism by which a client shows a token that somebody else has given (RFC 7628).
const Bearer = "OAUTHBEARER"

// bearer is what a client says with a token.
type bearer struct {
	refused bool // It was told so, and has to agree.
	until   time.Time
}

var errNotBearer = errors.New("access: no message of OAUTHBEARER")

// next takes what the client says. Who is refused is told in JSON, and answers with a byte: so the RFC wants it.
func (d *Dialogue) bearerNext(words []byte) (answer []byte, done bool, err error) {
	if d.bearer.refused {
		return nil, false, refuse("Authentication failed: the token is not good")
	}
	token, as, err := readBearer(words)
	if err != nil {
		return nil, false, refuse("Invalid OAUTHBEARER client first message")
	}
	user, until, err := d.users.Token(token)
	if err == nil && as != "" && as != user {
		err = errors.New("access: the client wants to be " + as + ", and its token is of " + user)
	}
	if err != nil {
		d.bearer.refused, d.why = true, fmt.Errorf("%.500s", err.Error()) // It may quote a stranger, at any length.
		return []byte(`{"status":"invalid_token"}`), false, nil
	}
	d.user, d.bearer.until = user, until
	return nil, true, nil
}

// readBearer reads n,a=WHO,^Aauth=Bearer TOKEN^A…^A^A.
func readBearer(words []byte) (token, as string, err error) {
	header, rest, ok := bytes.Cut(words, []byte{1})
	parts := strings.SplitN(string(header), ",", 4)
	if !ok || len(parts) != 3 || parts[0] != "n" || parts[2] != "" || !bytes.HasSuffix(rest, []byte{1, 1}) && !bytes.Equal(rest, []byte{1}) {
		return "", "", errNotBearer
	}
	as = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(strings.TrimPrefix(parts[1], "a="))
	for pair := range strings.SplitSeq(string(rest), "\x01") {
		if key, value, _ := strings.Cut(pair, "="); key == "auth" {
			kind, text, _ := strings.Cut(value, " ")
			if strings.EqualFold(kind, "Bearer") {
				token = strings.TrimSpace(text)
			}
		}
	}
	if token == "" {
		return "", "", errNotBearer
	}
	return token, as, nil
}

// Until is when what the client has proven ends; zero is never.
func (d *Dialogue) Until() time.Time { return d.bearer.until }

// ByToken reports whether the client has proven a delegation token, and no password.
func (d *Dialogue) ByToken() bool { return d.scram != nil && d.scram.isToken }

// Why is why a login was refused, for the log: more than the client is told. Nil is no more.
func (d *Dialogue) Why() error { return d.why }
