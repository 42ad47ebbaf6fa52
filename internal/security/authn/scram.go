package authn

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"hash/fnv"
	"strings"
)

// scram is the server side of SCRAM (RFC 5802), without channel binding. It does not use a library because
// librdkafka 2.0 repeats its nonce in the final message, which Kafka accepts and RFC 5802 does not.
type scram struct {
	hash  func() hash.Hash
	find  func(user string, isToken bool) Keys
	nonce string // The server's nonce.

	header, clientNonce string // From the client's first message.
	exchanged           string // The messages before the client's final one.
	user                string
	isToken             bool // The user name is a delegation token ID.
	keys                Keys
}

// maxScramMessageBytes limits a message's size, because the client's first message is kept until its second arrives.
// The limit allows a 4 KiB name and any client's nonce.
const maxScramMessageBytes = 5 << 10

var errScram = errors.New("authn: invalid SCRAM message")

func newScram(mechanism string, find func(user string, isToken bool) Keys) *scram {
	s := &scram{hash: sha256.New, find: find, nonce: rand.Text()}
	if mechanism == ScramSHA512 {
		s.hash = sha512.New
	}
	return s
}

// next responds to a client message. If the client's second message is valid, the client is authenticated as s.user.
func (s *scram) next(message string) (response string, done bool, err error) {
	if len(message) > maxScramMessageBytes {
		return "", false, errScram
	}
	if s.exchanged == "" {
		response, err = s.handleClientFirst(message)
		return response, false, err
	}
	response, err = s.handleClientFinal(message)
	return response, err == nil, err
}

// handleClientFirst reads "n,,n=olga,r=NONCE".
func (s *scram) handleClientFirst(message string) (string, error) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) != 3 || parts[0] != "n" && parts[0] != "y" {
		return "", errScram
	}
	s.header = parts[0] + "," + parts[1] + ","
	fields := strings.Split(parts[2], ",")
	if len(fields) == 3 { // Kafka's extension; there are no others.
		s.isToken = fields[2] == "tokenauth=true"
		if !s.isToken && fields[2] != "tokenauth=false" {
			return "", errScram
		}
		fields = fields[:2]
	}
	if len(fields) != 2 {
		return "", errScram
	}
	user, named := strings.CutPrefix(fields[0], "n=")
	nonce, once := strings.CutPrefix(fields[1], "r=")
	if !named || !once || user == "" || nonce == "" {
		return "", errScram
	}
	if authzID := strings.TrimPrefix(parts[1], "a="); authzID != "" && authzID != user {
		return "", errScram
	}
	s.clientNonce = nonce
	s.user = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(user)
	s.keys = s.find(s.user, s.isToken)
	response := fmt.Sprintf("r=%s%s,s=%s,i=%d", nonce, s.nonce, base64.StdEncoding.EncodeToString(s.keys.Salt), s.keys.Iterations)
	s.exchanged = parts[2] + "," + response
	return response, nil
}

// handleClientFinal reads "c=biws,r=NONCES,p=PROOF".
func (s *scram) handleClientFinal(message string) (string, error) {
	at := strings.LastIndex(message, ",p=")
	if at < 0 {
		return "", errScram
	}
	sent, proof := message[:at], message[at+len(",p="):]
	fields := strings.Split(sent, ",")
	if len(fields) != 2 || fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(s.header)) ||
		!strings.HasPrefix(fields[1], "r="+s.clientNonce) || !strings.HasSuffix(fields[1], s.nonce) {
		return "", errScram
	}
	for k := &s.keys; k != nil; k = k.alternate {
		if s.isProofOf(k.StoredKey, s.exchanged+","+sent, proof) {
			return "v=" + base64.StdEncoding.EncodeToString(s.mac(k.ServerKey, s.exchanged+","+sent)), nil
		}
	}
	return "", errScram
}

func (s *scram) isProofOf(storedKey []byte, messages, proof string) bool {
	signature := s.mac(storedKey, messages)
	key, err := base64.StdEncoding.DecodeString(proof)
	if err != nil || len(key) != len(signature) {
		return false
	}
	subtle.XORBytes(key, key, signature)
	h := s.hash()
	h.Write(key)
	return subtle.ConstantTimeCompare(h.Sum(nil), storedKey) == 1
}

func (s *scram) mac(key []byte, text string) []byte {
	m := hmac.New(s.hash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// The salt alphabets of Barnabas's commands and of Kafka's tools.
const (
	barnabasSaltAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	kafkaSaltAlphabet    = "0123456789abcdefghijklmnopqrstuvwxyz"
)

// similarCredential picks the real user whose credential an unknown user name will resemble. All nodes pick the same
// one, and adding or removing users affects few names (rendezvous hashing).
func (u *Users) similarCredential(mechanism, user string) Keys {
	like, best := Keys{Salt: []byte(barnabasSaltAlphabet[:26]), Iterations: 8192}, uint64(0)
	if u.ForEachScramUser == nil {
		return like
	}
	name := sha256.Sum256([]byte(u.Cluster + user))
	u.ForEachScramUser(mechanism, func(other string, k Keys) {
		h := fnv.New64a()
		h.Write([]byte(other))
		h.Write(name[:8])
		if n := h.Sum64(); n >= best {
			like, best = k, n
		}
	})
	return like
}

// fakeCredential returns a fake credential that no password matches. It resembles a real user's, with the same
// iteration count and kind of salt. Like a real salt, this one is the same on all nodes and across restarts. Nothing
// derived from a password may go into it, because that would allow offline guessing.
func (u *Users) fakeCredential(mechanism, user string) Keys {
	like := u.similarCredential(mechanism, user)
	text := func(secret []byte, what string) []byte {
		m := hmac.New(sha512.New, secret)
		fmt.Fprintf(m, "%s\x00%s\x00%x\x00%s", what, mechanism, like.Salt, user)
		return m.Sum(nil)
	}
	salt := text([]byte(u.Cluster), "salt")
	salt = salt[:min(len(salt), len(like.Salt))]
	for _, letters := range []string{barnabasSaltAlphabet, kafkaSaltAlphabet} {
		if !bytes.ContainsFunc(like.Salt, func(r rune) bool { return !strings.ContainsRune(letters, r) }) {
			for i := range salt {
				salt[i] = letters[int(salt[i])%len(letters)]
			}
			break
		}
	}
	key := text(u.Secret, "key")
	if mechanism == ScramSHA256 {
		key = key[:sha256.Size]
	}
	return Keys{Salt: salt, StoredKey: key, ServerKey: key, Iterations: like.Iterations}
}
