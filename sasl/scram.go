package sasl

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strconv"
	"strings"
)

// ScramSHA256 authenticates client and broker to each other with SCRAM-SHA-256 (RFC 7677).
func ScramSHA256(user, password string) Mechanism {
	return scrammed("SCRAM-SHA-256", sha256.New, user, password, "")
}

// ScramSHA512 is like ScramSHA256, with SHA-512.
func ScramSHA512(user, password string) Mechanism {
	return scrammed("SCRAM-SHA-512", sha512.New, user, password, "")
}

// TokenSHA256 authenticates as the owner of a delegation token (KIP-48). Package admin creates tokens.
func TokenSHA256(id string, secret []byte) Mechanism {
	return scrammed("SCRAM-SHA-256", sha256.New, id, base64.StdEncoding.EncodeToString(secret), ",tokenauth=true")
}

// TokenSHA512 is like TokenSHA256, with SHA-512.
func TokenSHA512(id string, secret []byte) Mechanism {
	return scrammed("SCRAM-SHA-512", sha512.New, id, base64.StdEncoding.EncodeToString(secret), ",tokenauth=true")
}

func scrammed(name string, h func() hash.Hash, user, password, extension string) Mechanism {
	return &mechanism{name, func(context.Context) (Exchange, error) {
		s := &scram{hash: h, password: password, nonce: rand.Text()}
		s.first = "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(user) + ",r=" + s.nonce + extension
		return next(func(said []byte) ([]byte, bool, error) {
			answer, done, err := s.next(string(said))
			if err != nil {
				return nil, false, fmt.Errorf("sasl: %s: %w", name, err)
			}
			return []byte(answer), done, nil
		}), nil
	}}
}

// scram is the client side of RFC 5802, without channel binding. Existing libraries lack Kafka's token extension
// and apply SASLprep to passwords, which Kafka does not.
type scram struct {
	hash     func() hash.Hash
	password string
	nonce    string
	first    string // The client's first message, without its header.
	expected []byte // The expected server signature.
	said     int
}

func (s *scram) next(words string) (answer string, done bool, err error) {
	s.said++
	switch s.said {
	case 1:
		return "n,," + s.first, false, nil
	case 2:
		answer, err = s.prove(words)
		return answer, false, err
	default:
		return "", true, s.judge(words)
	}
}

// The accepted iteration counts. Fewer would help a fake broker crack the password, and more would occupy the
// client for minutes. Kafka allows 4,096 to 16,384.
const (
	fewestRounds = 4096
	mostRounds   = 10_000_000
)

// prove responds to "r=NONCES,s=SALT,i=ROUNDS".
func (s *scram) prove(words string) (string, error) {
	fields := strings.Split(words, ",")
	if len(fields) < 3 {
		return "", fmt.Errorf("malformed server-first message %q", words)
	}
	nonces, ok1 := strings.CutPrefix(fields[0], "r=")
	salted, ok2 := strings.CutPrefix(fields[1], "s=")
	counted, ok3 := strings.CutPrefix(fields[2], "i=")
	if !ok1 || !ok2 || !ok3 {
		return "", fmt.Errorf("malformed server-first message %q", words)
	}
	if !strings.HasPrefix(nonces, s.nonce) || nonces == s.nonce {
		return "", errors.New("the broker's nonce does not extend the client's")
	}
	salt, err := base64.StdEncoding.DecodeString(salted)
	if err != nil {
		return "", fmt.Errorf("salt: %w", err)
	}
	rounds, err := strconv.Atoi(counted)
	if err != nil || rounds < fewestRounds || rounds > mostRounds {
		return "", fmt.Errorf("the broker requires %s iterations, but only %d to %d are accepted", counted, fewestRounds, mostRounds)
	}
	size := s.hash().Size()
	key, err := pbkdf2.Key(s.hash, s.password, salt, rounds, size)
	if err != nil {
		return "", err
	}
	last := "c=biws,r=" + nonces
	exchanged := s.first + "," + words + "," + last
	clientKey := s.mac(key, "Client Key")
	stored := s.hash()
	stored.Write(clientKey)
	proof := s.mac(stored.Sum(nil), exchanged)
	subtle.XORBytes(proof, proof, clientKey)
	s.expected = s.mac(s.mac(key, "Server Key"), exchanged)
	return last + ",p=" + base64.StdEncoding.EncodeToString(proof), nil
}

// judge checks "v=SIGNATURE" or "e=REASON".
func (s *scram) judge(words string) error {
	if reason, refused := strings.CutPrefix(words, "e="); refused {
		return errors.New("the broker refuses: " + reason)
	}
	signature, _ := strings.CutPrefix(words, "v=")
	got, err := base64.StdEncoding.DecodeString(signature)
	if err != nil || !hmac.Equal(got, s.expected) {
		return errors.New("the broker's signature is invalid")
	}
	return nil
}

func (s *scram) mac(key []byte, text string) []byte {
	m := hmac.New(s.hash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}
