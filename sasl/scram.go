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
	return newScram("SCRAM-SHA-256", sha256.New, user, password, "")
}

// ScramSHA512 is like ScramSHA256, with SHA-512.
func ScramSHA512(user, password string) Mechanism {
	return newScram("SCRAM-SHA-512", sha512.New, user, password, "")
}

// TokenSHA256 authenticates as the owner of a delegation token (KIP-48). Package admin creates tokens.
func TokenSHA256(id string, secret []byte) Mechanism {
	return newScram("SCRAM-SHA-256", sha256.New, id, base64.StdEncoding.EncodeToString(secret), ",tokenauth=true")
}

// TokenSHA512 is like TokenSHA256, with SHA-512.
func TokenSHA512(id string, secret []byte) Mechanism {
	return newScram("SCRAM-SHA-512", sha512.New, id, base64.StdEncoding.EncodeToString(secret), ",tokenauth=true")
}

func newScram(name string, h func() hash.Hash, user, password, extension string) Mechanism {
	return &mechanism{name, func(context.Context) (Exchange, error) {
		s := &scram{hash: h, password: password, nonce: rand.Text()}
		s.clientFirst = "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(user) + ",r=" + s.nonce + extension
		return exchangeFunc(func(challenge []byte) ([]byte, bool, error) {
			response, done, err := s.next(string(challenge))
			if err != nil {
				return nil, false, fmt.Errorf("sasl: %s: %w", name, err)
			}
			return []byte(response), done, nil
		}), nil
	}}
}

// scram is the client side of RFC 5802, without channel binding. Existing libraries lack Kafka's token extension
// and apply SASLprep to passwords, which Kafka does not.
type scram struct {
	hash            func() hash.Hash
	password        string
	nonce           string
	clientFirst     string // The client's first message, without its header.
	serverSignature []byte // The expected server signature.
	step            int
}

func (s *scram) next(message string) (response string, done bool, err error) {
	s.step++
	switch s.step {
	case 1:
		return "n,," + s.clientFirst, false, nil
	case 2:
		response, err = s.clientFinal(message)
		return response, false, err
	default:
		return "", true, s.verifyServerFinal(message)
	}
}

// The accepted iteration counts. Fewer would help a fake broker crack the password, and more would occupy the
// client for minutes. Kafka allows 4,096 to 16,384.
const (
	minIterations = 4096
	maxIterations = 10_000_000
)

// clientFinal responds to "r=NONCES,s=SALT,i=ROUNDS".
func (s *scram) clientFinal(message string) (string, error) {
	fields := strings.Split(message, ",")
	if len(fields) < 3 {
		return "", fmt.Errorf("malformed server-first message %q", message)
	}
	nonces, ok1 := strings.CutPrefix(fields[0], "r=")
	saltText, ok2 := strings.CutPrefix(fields[1], "s=")
	iterationsText, ok3 := strings.CutPrefix(fields[2], "i=")
	if !ok1 || !ok2 || !ok3 {
		return "", fmt.Errorf("malformed server-first message %q", message)
	}
	if !strings.HasPrefix(nonces, s.nonce) || nonces == s.nonce {
		return "", errors.New("the broker's nonce does not extend the client's")
	}
	salt, err := base64.StdEncoding.DecodeString(saltText)
	if err != nil {
		return "", fmt.Errorf("salt: %w", err)
	}
	iterations, err := strconv.Atoi(iterationsText)
	if err != nil || iterations < minIterations || iterations > maxIterations {
		return "", fmt.Errorf("the broker requires %s iterations, but only %d to %d are accepted", iterationsText, minIterations, maxIterations)
	}
	size := s.hash().Size()
	key, err := pbkdf2.Key(s.hash, s.password, salt, iterations, size)
	if err != nil {
		return "", err
	}
	last := "c=biws,r=" + nonces
	authMessage := s.clientFirst + "," + message + "," + last
	clientKey := s.mac(key, "Client Key")
	stored := s.hash()
	stored.Write(clientKey)
	proof := s.mac(stored.Sum(nil), authMessage)
	subtle.XORBytes(proof, proof, clientKey)
	s.serverSignature = s.mac(s.mac(key, "Server Key"), authMessage)
	return last + ",p=" + base64.StdEncoding.EncodeToString(proof), nil
}

// verifyServerFinal checks "v=SIGNATURE" or "e=REASON".
func (s *scram) verifyServerFinal(message string) error {
	if reason, rejected := strings.CutPrefix(message, "e="); rejected {
		return errors.New("the broker rejected the authentication: " + reason)
	}
	signature, _ := strings.CutPrefix(message, "v=")
	got, err := base64.StdEncoding.DecodeString(signature)
	if err != nil || !hmac.Equal(got, s.serverSignature) {
		return errors.New("the broker's signature is invalid")
	}
	return nil
}

func (s *scram) mac(key []byte, text string) []byte {
	m := hmac.New(s.hash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}
