package authn

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Bearer is the mechanism in which a client presents an OAuth token (RFC 7628).
const Bearer = "OAUTHBEARER"

// bearer is the state of an OAUTHBEARER exchange.
type bearer struct {
	rejected  bool // The client was sent an error and must acknowledge it.
	expiresAt time.Time
}

var errNotBearer = errors.New("authn: invalid OAUTHBEARER message")

// bearerNext processes a client message. As the RFC requires, a rejected client gets a JSON error and acknowledges
// it with one byte.
func (d *Exchange) bearerNext(message []byte) (response []byte, done bool, err error) {
	if d.bearer.rejected {
		return nil, false, authError("Authentication failed: the token is not good")
	}
	token, authzID, err := readBearer(message)
	if err != nil {
		return nil, false, authError("Invalid OAUTHBEARER client first message")
	}
	user, until, err := d.users.Token(token)
	if err == nil && authzID != "" && authzID != user {
		err = errors.New("authn: the client requested authorization id " + authzID + ", but its token belongs to " + user)
	}
	if err != nil {
		d.bearer.rejected, d.cause = true, fmt.Errorf("%.500s", err.Error()) // The error may quote unauthenticated input of any length.
		return []byte(`{"status":"invalid_token"}`), false, nil
	}
	d.user, d.secret, d.bearer.expiresAt = user, token, until
	return nil, true, nil
}

// readBearer parses n,a=AUTHZID,^Aauth=Bearer TOKEN^A…^A^A.
func readBearer(message []byte) (token, authzID string, err error) {
	header, rest, ok := bytes.Cut(message, []byte{1})
	parts := strings.SplitN(string(header), ",", 4)
	if !ok || len(parts) != 3 || parts[0] != "n" || parts[2] != "" || !bytes.HasSuffix(rest, []byte{1, 1}) && !bytes.Equal(rest, []byte{1}) {
		return "", "", errNotBearer
	}
	authzID = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(strings.TrimPrefix(parts[1], "a="))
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
	return token, authzID, nil
}

// Expiry returns when the client's credential expires, or zero if it never does.
func (d *Exchange) Expiry() time.Time { return d.bearer.expiresAt }

// ByToken reports whether the client authenticated with a delegation token rather than a password.
func (d *Exchange) ByToken() bool { return d.scram != nil && d.scram.isToken }

// FailureCause returns details of an authentication failure for the log, beyond what the client is told, or nil.
func (d *Exchange) FailureCause() error { return d.cause }
